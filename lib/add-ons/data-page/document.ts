import { Html, html } from '../monitor/html.ts'
import { colors, policyOf } from '../monitor/page.ts'
import { loadAssets } from './assets.ts'

/**
 * Builds the data page, a browser UI for keys, tables and queues. It is the same for all users: its script, which
 * `assets.ts` bundles from `client/`, asks for a token and calls the admin routes.
 */
export async function dataPage (): Promise<{ type: string, body: string, policy: string }> {
  const assets = await loadAssets()
  const style = colors + assets.style
  return {
    type: 'text/html; charset=utf-8',
    policy: `${policyOf(style, assets.script)}; frame-ancestors 'none'; require-trusted-types-for 'script'`,
    body: html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<link rel="icon" href="data:,">
<title>Data</title>
<style>${new Html(style)}</style>
<body>
<noscript>This page needs JavaScript.</noscript>
<script>${new Html(assets.script)}</script>
`.markup
  }
}
