type Method = (this: any, ...args: any[]) => any

/** Sets properties of an object that were (mostly) its prototype's, and puts back exactly what was there. */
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

  /** For a public method, which programs patch, too. Theirs stays at `restore()`, and goes on calling the wrapper. */
  wrap (name: PropertyKey, wrapper: Method): void {
    this.define(name, wrapper)
    this.#wrappers.set(name, wrapper)
  }

  /** What a call of this name would reach without the wrapper. The prototype may be patched at any time. */
  original (name: PropertyKey): () => Method {
    const holder = this.holder(name)
    return () => holder[name]
  }

  /** An object that has that method under the same name. */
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
