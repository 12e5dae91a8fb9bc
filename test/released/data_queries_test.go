package released

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// The archives of queryFormats also have a node that was stopped while it ran queries. The release gave them the first
// storedRounds of queryRounds, which leave windows open and joins waiting. The test gives them the others.
const (
	queryDir     = "queries"
	querySurvey  = "survey.txt" // the release's report of the queries' configurations
	storedRounds = 2
)

// queryFormats has the first format of each plan version.
var queryFormats = []int{8, viewFormat}

// queryNode runs the queries of a format.
type queryNode struct {
	*node
	queries []storedQuery
}

func withQueries(n *node, format int) queryNode {
	if format < viewFormat {
		return queryNode{n, storedQueries}
	}
	return queryNode{n, slices.Concat(storedQueries, storedViewsAndSequences)}
}

var queryFlags = []string{"--set", "connector.memory.bytes=1073741824", "--set", "transaction.state.log.num.partitions=2"}

func TestStoredQueriesContinue(t *testing.T) {
	t.Parallel()
	for _, format := range queryFormats {
		for name, keepsStores := range map[string]bool{"from their stores": true, "from their changelogs": false} {
			t.Run(fmt.Sprintf("format=%d/%s", format, name), func(t *testing.T) {
				t.Parallel()
				continueQueries(t, format, keepsStores)
			})
		}
	}
}

func continueQueries(t *testing.T, format int, keepsStores bool) {
	dir := filepath.Join(unpack(t, format), queryDir)
	if !keepsStores {
		check(t, os.RemoveAll(filepath.Join(dir, "data/connector-state")))
	}
	n := withQueries(startToday(t, 1, dir, queryFlags...), format)
	for _, fact := range without(readLines(t, filepath.Join(dir, querySurvey)), n.surveyQueries()) {
		t.Errorf("lost: %s", fact)
	}
	for round := storedRounds; round < len(queryRounds); round++ {
		n.produceRound(round)
		n.awaitResults(round)
	}
}

// writeQueries has a release run the stored rounds, and leaves the node's directory in dir.
func writeQueries(t *testing.T, format int, binary, dir string) {
	check(t, os.MkdirAll(dir, 0o755))
	r := startRelease(t, 1, binary, dir, queryFlags...)
	n := withQueries(r.node, format)
	r.run("topic create payments refunds -p 1 -c retention.ms=-1")
	r.run("topic create owners plans -p 1 -c cleanup.policy=compact")
	for round := range storedRounds {
		r.produceRound(round)
		if round == 0 {
			r.createQueries(n.queries)
		}
		n.awaitResults(round)
	}
	for _, q := range n.queries { // some inputs give no result yet
		r.eventually(q.name+" has no lag", func() bool {
			type offsets struct{ Lag struct{ Records *int64 } }
			lag := decode[offsets](r, r.call("GET /connect/connectors/"+q.name+"/offsets?expand=lag", "")).Lag.Records
			return lag != nil && *lag == 0
		})
	}
	trimmed := regexp.MustCompile(`^sql-hourly-.*-group-changelog$`)
	if format >= viewFormat { // the changelogs of its windows are only compacted
		trimmed = regexp.MustCompile(`^sql-refunded-.*-this-join-store-changelog$`)
	}
	r.eventually("a changelog is trimmed", func() (isTrimmed bool) {
		must(r.admin.ListStartOffsets(r.ctx()))(r).Each(func(start kadm.ListedOffset) {
			isTrimmed = isTrimmed || trimmed.MatchString(start.Topic) && start.Offset > 0
		})
		return isTrimmed
	})
	writeLines(t, filepath.Join(dir, querySurvey), n.surveyQueries())
	r.stop(syscall.SIGTERM)
}

func (r release) createQueries(queries []storedQuery) {
	for _, q := range queries {
		kind := "TABLE"
		if q.isView {
			kind = "MATERIALIZED VIEW"
		}
		script := fmt.Sprintf("%s%s CREATE %s %s WITH ('partitions' = '%d') AS %s",
			queryPreamble, q.settings, kind, q.name, queryPartitions, q.selection)
		arguments := append([]string{"sql", script, "-b", r.addresses[0], "--connect", r.url + "/connect"}, q.flags...)
		if out, err := exec.Command(r.binary, arguments...).CombinedOutput(); err != nil {
			r.Fatalf("create the query %s: %v\n%s", q.name, err, out)
		}
	}
}

func (n queryNode) surveyQueries() []string {
	s := &survey{node: n.node}
	for _, q := range n.queries {
		s.get("/connect/connectors/" + q.name + "/config")
	}
	slices.Sort(s.lines)
	return s.lines
}

// produceRound writes each input of a round once for each account.
func (n *node) produceRound(round int) {
	for _, in := range queryRounds[round].inputs {
		at := must(time.Parse(time.DateTime, "2020-01-"+in.at+":00"))(n)
		var records []*kgo.Record
		for _, account := range queryAccounts {
			value := fmt.Appendf(nil, `{"account":%q,"at":%q,%s}`, account, at.Format(time.RFC3339), in.fields)
			records = append(records, &kgo.Record{Topic: in.topic, Key: []byte(account), Value: value, Timestamp: at})
		}
		check(n, n.client.ProduceSync(n.ctx(), records...).FirstErr())
	}
}

// awaitResults waits until each query has written exactly the results of the rounds up to the given one.
func (n queryNode) awaitResults(last int) {
	for _, q := range n.queries {
		var want []string
		for i, round := range queryRounds[:last+1] {
			results, hasResults := round.results[q.name]
			if !hasResults {
				results, hasResults = viewAndSequenceResults[i][q.name]
			}
			if hasResults && q.isUpdating {
				want = nil
			}
			for _, account := range queryAccounts {
				for _, fields := range results {
					want = append(want, fmt.Sprintf(`{"account":%q,%s}`, account, fields))
				}
			}
		}
		slices.Sort(want)
		harness.Retry(n.T, func() error {
			if got := n.results(q); !slices.Equal(got, want) {
				return fmt.Errorf("after round %d, %s has the results\n%s\nwant\n%s\nstatus: %s", last, q.name,
					strings.Join(got, "\n"), strings.Join(want, "\n"), n.call("GET /connect/connectors/"+q.name+"/status", ""))
			}
			return nil
		})
	}
}

// results returns the committed values in a query's output, sorted. Of updates, it returns the current rows.
func (n *node) results(q storedQuery) (values []string) {
	current := map[string]string{}
	for partition := range int32(queryPartitions) {
		for _, r := range n.read(q.name, partition, kgo.ReadCommitted()) {
			switch {
			case !q.isUpdating:
				values = append(values, string(r.Value))
			case r.Value == nil:
				delete(current, string(r.Key))
			default:
				current[string(r.Key)] = string(r.Value)
			}
		}
	}
	values = slices.AppendSeq(values, maps.Values(current))
	slices.Sort(values)
	return values
}
