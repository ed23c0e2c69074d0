type Method = (this: any, ...args: any[]) => any

/** Overrides properties on one object, and can restore them exactly. */
export class OwnProperties {
  readonly #target: object
  readonly #before = new Map<PropertyKey, PropertyDescriptor | undefined>()
  readonly #wrappers = new Map<PropertyKey, Method>()

  constructor (target: object) {
    this.#target = target
  }

  define (name: PropertyKey, value: unknown): void {
    this.#before.set(name, Object.getOwnPropertyDescriptor(this.#target, name))
    Object.defineProperty(this.#target, name, { value, configurable: true, enumerable: false, writable: true })
  }

  /**
   * Overrides a public method. If the application patches it later, `restore()` leaves that patch, which still calls
   * the wrapper.
   */
  wrap (name: PropertyKey, wrapper: Method): void {
    this.define(name, wrapper)
    this.#wrappers.set(name, wrapper)
  }

  /** Returns a getter for the unwrapped method, since the prototype may be patched at any time. */
  original (name: PropertyKey): () => Method {
    const holder = this.holder(name)
    return () => holder[name]
  }

  /** Returns an object whose property `name` is the unwrapped method. */
  holder (name: PropertyKey): any {
    const own = Object.hasOwn(this.#target, name) ? Reflect.get(this.#target, name) : undefined
    return own == null ? Object.getPrototypeOf(this.#target) : { [name]: own }
  }

  restore (): void {
    for (const [name, descriptor] of this.#before) {
      if (this.#wrappers.has(name) && this.#wrappers.get(name) !== Reflect.get(this.#target, name)) continue
      if (descriptor === undefined) Reflect.deleteProperty(this.#target, name)
      else Object.defineProperty(this.#target, name, descriptor)
    }
    this.#before.clear()
  }
}
