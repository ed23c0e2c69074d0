/** Keeps the files of the page, so that it can be reloaded offline. The data are in IndexedDB. */
const files = ['/', '/page.js']

self.addEventListener('install', event => {
  event.waitUntil(self.caches.open('todos').then(cache => cache.addAll(files)))
})

self.addEventListener('fetch', event => {
  const { pathname } = new URL(event.request.url)
  if (files.includes(pathname)) event.respondWith(fetch(event.request).catch(() => self.caches.match(pathname)))
})
