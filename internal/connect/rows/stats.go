package rows

// FileStats describes a Parquet file as Iceberg's manifests do.
type FileStats struct {
	Rows, Bytes  int64
	SplitOffsets []int64 // where the row groups start
	Columns      []ColumnStats
}

// ColumnStats describes a leaf column that is not below a list or a map.
type ColumnStats struct {
	ID                         int
	Bytes, Values, Nulls, NaNs int64
	// Lower and Upper bound the values, in Iceberg's form for single values. Each is nil if there is no such bound.
	Lower, Upper []byte
}
