package metadata

// BatchInfo is the content of a batch, for tools that print the metadata log. A single batch does not show whether
// nodes apply it or skip it: that depends on the batches before it (see Codec).
type BatchInfo struct {
	Snapshot bool  // the batch is part of a snapshot
	Base     int64 // the offset of the last batch that the controller had replayed; in a snapshot, the image's offset
	Time     int64 // Unix milliseconds
	Records  []Record
}

// Inspect decodes a batch.
func Inspect(batch []byte) (BatchInfo, error) {
	b, err := parseBatch(batch)
	if err != nil {
		return BatchInfo{}, err
	}
	return BatchInfo{Snapshot: b.snapshot, Base: b.base, Time: b.time, Records: b.records}, nil
}
