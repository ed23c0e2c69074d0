// In a browser, `lib/browser/system-advice.ts` takes the place of this file.

/** Advice for the operator, by the error's message. */
const advices: ReadonlyArray<readonly [pattern: RegExp, advice: string]> = [
  [
    /\bLOCK\b.*(temporarily unavailable|already held|being used)/i,
    'This database is open already, here or in another process: close it there.'
  ],
  [/ENOSPC|EDQUOT|no space left|quota exceeded/i, 'The disk is full: free some space.'],
  [
    /EROFS|read-only file system/i,
    'The file system is read-only: an administrator, or the system after a disk error, has made it so.'
  ],
  [/\bEIO\b|input\/output error/i, 'The disk is failing: see the log of the system.'],
  [/EFBIG|file too large/i, 'A file has reached the largest size that the system allows: see ulimit -f.'],
  [/EMFILE|ENFILE|too many open files/i, 'Too many files are open: see ulimit -n.'],
  [
    /EACCES|EPERM|permission denied|operation not permitted/i,
    'The process may not write there: see the owner and the permissions of the directory.'
  ]
]

export function systemAdvice (reason: string): string {
  return advices.find(([pattern]) => pattern.test(reason))?.[1] ?? ''
}
