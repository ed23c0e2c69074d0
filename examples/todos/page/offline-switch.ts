/** Only for trying things out: a checkbox that cuts the connection of all tabs of one user. */
export function offlineSwitch (checkbox: HTMLInputElement, user: string): { fetch: typeof fetch, onBack (fn: () => void): void } {
  const key = `offline-${user}`
  let connection = new AbortController()
  let onBack = (): void => {}

  function update (): void {
    checkbox.checked = localStorage.getItem(key) === 'true'
    if (checkbox.checked) return connection.abort()
    if (connection.signal.aborted) connection = new AbortController()
    onBack()
  }

  checkbox.addEventListener('change', () => {
    localStorage.setItem(key, String(checkbox.checked))
    update()
  })
  addEventListener('storage', event => { if (event.key === key) update() })
  addEventListener('online', update)
  update()

  return {
    fetch: (url, init) => fetch(url, { ...init, signal: AbortSignal.any([connection.signal, init?.signal as AbortSignal]) }),
    onBack (fn) { onBack = fn }
  }
}
