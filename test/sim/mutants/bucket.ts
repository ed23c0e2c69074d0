import type { Mutant } from './index.ts'

export const bucketMutants: readonly Mutant[] = [
  {
    name: 'bucket: a listing of S3 omits the name that it starts from',
    file: 'lib/add-ons/folders/s3-bucket.ts',
    find: 'first.slice(0, -1)',
    replace: 'first',
    test: 'test/unit/add-ons/folders/s3-bucket.test.ts'
  },
  {
    name: 'bucket: a refused upload to S3 counts as stored if any file has its name',
    file: 'lib/add-ons/folders/s3-bucket.ts',
    find: ' && stored.value.body.equals(bytes)',
    replace: '',
    test: 'test/unit/add-ons/folders/s3-bucket.test.ts'
  }
]
