package released

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
	"github.com/gregorhq/gregor/test/harness"
)

// The archive of compressedFormat also has a node that lost its power while its volume was saturated. Its last records
// are only in the journal, and compressed.
const (
	compressedFormat = 7
	compressedDir    = "compressed-journal"
	compressedTopic  = "texts"
	acknowledgedFile = "acknowledged.txt" // describes the values that the release acknowledged
)

func TestStoredCompressedJournalIsReplayed(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(unpack(t, compressedFormat), compressedDir)
	logs := bytes.Join(contentsOf(t, dir, "data/logs/"+compressedTopic+"-0/*.log"), nil)
	var compressed []byte
	for _, journal := range contentsOf(t, dir, "data/logs/*.journal") {
		compressed = append(compressed, journaltest.Decompress(journal)...)
	}

	n := startToday(t, 1, dir)
	harness.Retry(t, func() error { // the high watermark can follow the start
		ends, err := n.admin.ListEndOffsets(n.ctx(), compressedTopic)
		if end := ends[compressedTopic][0]; err != nil || end.Err != nil || end.Offset <= 0 {
			return fmt.Errorf("the topic ends at %+v: %v", end, err)
		}
		return nil
	})
	var values []string
	onlyCompressed := 0
	for _, r := range n.read(compressedTopic, 0, kgo.ReadUncommitted()) {
		values = append(values, string(r.Value))
		if bytes.Contains(compressed, r.Value) && !bytes.Contains(logs, r.Value) {
			onlyCompressed++
		}
	}
	if got, want := describeValues(values), readLines(t, filepath.Join(dir, acknowledgedFile))[0]; got != want {
		t.Errorf("the topic has %s, want %s", got, want)
	}
	if onlyCompressed == 0 {
		t.Error("no record came from a compressed entry of the journal")
	}
}

func contentsOf(t *testing.T, dir, pattern string) (contents [][]byte) {
	for _, name := range must(filepath.Glob(filepath.Join(dir, pattern)))(t) {
		contents = append(contents, must(os.ReadFile(name))(t))
	}
	return contents
}

func describeValues(values []string) string {
	return fmt.Sprintf("%d values, digest %.8x", len(values), sha256.Sum256([]byte(strings.Join(values, "\n"))))
}
