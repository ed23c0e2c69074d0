/** Keeps the files of the page, so that it can be reloaded offline. The data are in IndexedDB. */
const files = ['/', '/page.js']

globalThis.addEventListener('install', event => {
  event.waitUntil(globalThis.caches.open('todos').then(cache => cache.addAll(files)))
})

globalThis.addEventListener('fetch', event => {
  const { pathname } = new URL(event.request.url)
  if (files.includes(pathname)) event.respondWith(fetch(event.request).catch(() => globalThis.caches.match(pathname)))
})
