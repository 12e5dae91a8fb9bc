//go:build integration

package rows_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
)

// pyarrow reads files with many pages and row groups, and writes them again in its own way.
func TestPyarrowReadsAndRewritesFiles(t *testing.T) {
	py := icebergtest.StartPyIceberg(t)
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file.parquet")
			topic := rowtest.Generate(seed)
			const copies = 8 // enough for dictionaries
			checkReads := rows.WriteTopic(t, path, topic, seed, copies)
			got := py.ReadParquet(t, path)
			for part := range slices.Chunk(got, len(got)/copies) {
				if difference := rowtest.Difference(part, topic.Rows()); difference != "" {
					t.Fatal(difference)
				}
			}
			py.Run(t, icebergtest.Table{}, fmt.Sprintf(`import pyarrow.parquet as pq
path, seed = %q, %d
# With tiny pages, pyarrow writes empty ones, which the Go library reads only in version 1.
tiny = dict(data_page_version="1.0", data_page_size=50, write_batch_size=5)
pages = tiny if seed %% 5 < 2 else dict(data_page_version="2.0", data_page_size=4096, max_rows_per_page=7)
pq.write_table(pq.ParquetFile(path, page_checksum_verification=True).read(), path, row_group_size=100,
    write_page_index=seed %% 3 > 0, **pages)`, path, seed))
			checkReads()
		})
	}
}
