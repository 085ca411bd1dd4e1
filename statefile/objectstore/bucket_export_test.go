package objectstore

// SetPart makes the parts of uploads smaller, so that a test needn't send gigabytes.
func (b *Bucket) SetPart(bytes int64) { b.part = bytes }

// SkipProbe assumes working conditions, so that a test sees only the requests of its upload.
func (b *Bucket) SkipProbe() { b.s3.conditional.Store(new(true)) }
