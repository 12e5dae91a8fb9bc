package released

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// The archive of queryFormat also has a node that was stopped while it ran storedQueries. The release gave them the first
// storedRounds of queryRounds, which leave windows open and joins waiting. The test gives them the others.
const (
	queryFormat  = 8
	queryDir     = "queries"
	querySurvey  = "survey.txt" // the release's report of the queries' configurations
	storedRounds = 2
)

var queryFlags = []string{"--set", "connector.memory.bytes=536870912", "--set", "transaction.state.log.num.partitions=2"}

func TestStoredQueriesContinue(t *testing.T) {
	t.Parallel()
	for name, keepsStores := range map[string]bool{"from their stores": true, "from their changelogs": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(unpack(t, queryFormat), queryDir)
			if !keepsStores {
				check(t, os.RemoveAll(filepath.Join(dir, "data/connector-state")))
			}
			n := startToday(t, 1, dir, queryFlags...)
			for _, fact := range without(readLines(t, filepath.Join(dir, querySurvey)), n.surveyQueries()) {
				t.Errorf("lost: %s", fact)
			}
			for round := storedRounds; round < len(queryRounds); round++ {
				n.produceRound(round)
				n.awaitResults(round)
			}
		})
	}
}

// writeQueries has a release run the stored rounds, and leaves the node's directory in dir.
func writeQueries(t *testing.T, binary, dir string) {
	check(t, os.MkdirAll(dir, 0o755))
	r := startRelease(t, 1, binary, dir, queryFlags...)
	r.run("topic create payments refunds -p 1 -c retention.ms=-1")
	r.run("topic create owners plans -p 1 -c cleanup.policy=compact")
	for round := range storedRounds {
		r.produceRound(round)
		if round == 0 {
			r.createQueries()
		}
		r.awaitResults(round)
	}
	for _, q := range storedQueries { // some inputs give no result yet
		r.eventually(q.name+" has no lag", func() bool {
			type offsets struct{ Lag struct{ Records *int64 } }
			lag := decode[offsets](r, r.call("GET /connect/connectors/"+q.name+"/offsets?expand=lag", "")).Lag.Records
			return lag != nil && *lag == 0
		})
	}
	r.eventually("the changelog of the windows is trimmed", func() (isTrimmed bool) {
		must(r.admin.ListStartOffsets(r.ctx()))(r).Each(func(start kadm.ListedOffset) {
			isWindows := strings.HasPrefix(start.Topic, "sql-hourly-") && strings.HasSuffix(start.Topic, "-group-changelog")
			isTrimmed = isTrimmed || isWindows && start.Offset > 0
		})
		return isTrimmed
	})
	writeLines(t, filepath.Join(dir, querySurvey), r.surveyQueries())
	r.stop(syscall.SIGTERM)
}

func (r release) createQueries() {
	for _, q := range storedQueries {
		script := fmt.Sprintf("%s CREATE TABLE %s WITH ('partitions' = '%d') AS %s", queryPreamble, q.name, queryPartitions, q.selection)
		arguments := append([]string{"sql", script, "-b", r.addresses[0], "--connect", r.url + "/connect"}, q.flags...)
		if out, err := exec.Command(r.binary, arguments...).CombinedOutput(); err != nil {
			r.Fatalf("create the query %s: %v\n%s", q.name, err, out)
		}
	}
}

func (n *node) surveyQueries() []string {
	s := &survey{node: n}
	for _, q := range storedQueries {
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
func (n *node) awaitResults(last int) {
	for _, q := range storedQueries {
		var want []string
		for _, round := range queryRounds[:last+1] {
			results, hasResults := round.results[q.name]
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
