package console_test

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

// fillAt writes records to three partitions in turn. The i-th has the key kI, and the timestamp that at returns for it.
func fillAt(b *apptest.Browser, topic string, n int, at func(i int) int64) (records []*kgo.Record) {
	b.T.Helper()
	b.Fill(topic, 0)
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 3), Key: fmt.Append(nil, "k", i),
			Timestamp: time.UnixMilli(at(i))})
	}
	if err := b.Kafka().ProduceSync(b.T.Context(), records...).FirstErr(); err != nil {
		b.T.Fatal(err)
	}
	return records
}

// searchPages returns the keys of all pages. Only the first request names the range.
func searchPages(b *apptest.Browser, topic, selection, paging string) []string {
	b.T.Helper()
	keys, last := b.Search(topic, selection+"&"+paging)
	for last.Next != "" {
		var more string
		more, last = b.Search(topic, paging+"&cursor="+last.Next)
		keys += " " + more
	}
	return strings.Fields(keys)
}

func TestTimeRangesEqualAPlainFilter(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("copies", 0)
	const n = 6000
	random, start := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour).UnixMilli()
	keyPattern := regexp.MustCompile(`\bk\d+\b`)
	for _, topic := range []struct {
		name     string
		shuffled int // one in so many records has a random time
	}{{"shuffled", 1}, {"stragglers", 50}} {
		records := fillAt(b, topic.name, n, func(i int) int64 {
			if random.IntN(topic.shuffled) == 0 {
				return start + random.Int64N(n)
			}
			return start + int64(i)
		})
		for round := range 8 {
			from := start + random.Int64N(n)
			until := from + random.Int64N(400)
			fromText, untilText := fmt.Sprint("@", from), fmt.Sprint("@", until)
			switch round {
			case 0:
				from, fromText, until, untilText = 0, "beginning", start+300, fmt.Sprint("@", start+300)
			case 1:
				from, fromText, until, untilText = start+n-300, fmt.Sprint("@", start+n-300), start+n, "end"
			}
			var want []string
			for _, r := range records {
				if ms := r.Timestamp.UnixMilli(); ms >= from && ms < until {
					want = append(want, string(r.Key))
				}
			}
			slices.Sort(want)
			selection, path := "from="+fromText+"&until="+untilText, "/v1/topics/"+topic.name
			for way, got := range map[string][]string{
				"newest":   searchPages(b, topic.name, selection, "limit=70"),
				"oldest":   searchPages(b, topic.name, selection, "limit=70&order=oldest"),
				"text":     searchPages(b, topic.name, selection, "limit=1000&q=k"),
				"ndjson":   keyPattern.FindAllString(b.Text("GET "+path+"/download?"+selection, ""), -1),
				"csv":      keyPattern.FindAllString(b.Text("GET "+path+"/download?format=csv&"+selection, ""), -1),
				"consumer": keyPattern.FindAllString(b.Text("GET /rest"+path+"/records?"+selection, ""), -1),
			} {
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("%s, %s, %s: got %d records, want %d", topic.name, selection, way, len(got), len(want))
				}
			}
			b.Want("POST "+path+"/replay", fmt.Sprintf(`{"from":%q,"until":%q,"topic":"copies"}`, fromText, untilText),
				fmt.Sprintf(`"matches":%d,"sent":%[1]d,`, len(want)))
		}
	}
}

func TestShortRangeIsReadBeforeTheRestOfItsTopic(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	start := time.Now().Add(-time.Hour).UnixMilli()
	fillAt(b, "t", 30_000, func(i int) int64 { return start + int64(i) })
	for order, want := range map[string]string{"newest": "k1099 k1098", "oldest": "k1000 k1001"} {
		got, last := b.Search("t", fmt.Sprintf("limit=2&order=%s&from=@%d&until=@%d", order, start+1000, start+1100))
		if got != want || last.Progress.Read > 3000 {
			t.Errorf("%s: got %q after %d records, want %q", order, got, last.Progress.Read, want)
		}
	}
	b.Want("GET /v1/topics/t/records?from=@-1h&until=@-2h", "", "400", "before it starts")
}

func TestLiveViewSelectsByTime(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	live := bufio.NewScanner(b.Open("GET /v1/topics/t/records?order=live&from=@-1h", "").Body)
	live.Scan()
	if err := b.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("stale"), Timestamp: time.Now().Add(-2 * time.Hour)},
		&kgo.Record{Topic: "t", Key: []byte("fresh")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	seen := ""
	for !strings.Contains(seen, "fresh") && live.Scan() {
		seen += live.Text()
	}
	if !strings.Contains(seen, `"read":2,"of":0,"matches":1`) || strings.Contains(seen, "stale") {
		t.Errorf("got %s", seen)
	}
}

func TestSearchAroundARecordHasItOnItsFirstPage(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	random, start := rand.New(rand.NewPCG(3, 4)), time.Now().Add(-time.Hour).UnixMilli()
	fillAt(b, "t", 6000, func(i int) int64 { return start + int64(i/1000) + random.Int64N(3) })
	for range 30 {
		i := random.IntN(6000)
		got, _ := b.Search("t", fmt.Sprintf("near=%d/%d", i%3, i/3))
		if !slices.Contains(strings.Fields(got), fmt.Sprint("k", i)) {
			t.Errorf("k%d is not among %s", i, got)
		}
	}
	b.Want("GET /v1/topics/t/records?near=7/1", "", "400", "PARTITION/OFFSET")
}
