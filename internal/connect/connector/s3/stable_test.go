package s3

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

// The sink shares its Parquet code with tables and exports, whose needs must not change its files.
func TestParquetFilesStayByteForByte(t *testing.T) {
	t.Parallel()
	const pinned = "4fe934305b30d425bbdd144009b1d6fc325a9926ac01e382157eee9f5a9b9baf"
	hash := sha256.New()
	for seed := range uint64(40) {
		codec := []string{"snappy", "zstd", "none"}[seed%3]
		f, err := newFormat(connect.Config{"format.class": "ParquetFormat", "parquet.codec": codec})
		if err != nil {
			t.Fatal(err)
		}
		g := recorded.NewGenerator(seed)
		schema := g.Row(10)
		e, err := f.open(hash, schema)
		for i := 0; i < 70 && err == nil; i++ {
			err = e.Write(schema, g.Value(schema))
		}
		if err == nil {
			err = e.Close()
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if got := fmt.Sprintf("%x", hash.Sum(nil)); got != pinned {
		t.Errorf("the files have the hash %s", got)
	}
}
