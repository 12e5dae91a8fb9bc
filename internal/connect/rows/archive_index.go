package rows

import (
	"bytes"
	"math"

	"github.com/parquet-go/parquet-go"
)

// bytesType is the type of binary columns. The page index holds shortened bounds of each page's values. Before version
// 0.34, parquet-go shortens a maximum that begins with many 0xFF bytes to a smaller value, so readers would skip its
// page. Text cannot contain that byte.
type bytesType struct{ parquet.Type }

func (t bytesType) NewColumnIndexer(limit int) parquet.ColumnIndexer {
	return &bytesIndexer{t.Type.NewColumnIndexer(math.MaxInt), limit}
}

// bytesIndexer shortens bounds to about limit bytes.
type bytesIndexer struct {
	parquet.ColumnIndexer
	limit int
}

func (x *bytesIndexer) IndexPage(values, nulls int64, least, most parquet.Value) {
	if b := least.ByteArray(); len(b) > x.limit {
		least = parquet.ByteArrayValue(b[:x.limit])
	}
	for b, i := most.ByteArray(), x.limit; i < len(b); i++ {
		if b[i] < 0xff {
			most = parquet.ByteArrayValue(append(bytes.Clone(b[:i]), b[i]+1))
			break
		}
	}
	x.ColumnIndexer.IndexPage(values, nulls, least, most)
}
