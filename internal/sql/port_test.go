package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// viewer runs scripts as a session of the PostgreSQL port does, with shared memory and recent samples.
type viewer struct {
	*node
	name     string
	reader   *kgo.Client
	masks    []browse.MaskRule
	shared   *scan.Shared
	recent   *tables.Recent
	snapshot *scan.Snapshot
	*traffic
}

// traffic counts what a client has asked for and got.
type traffic struct{ requests, fetchedBytes atomic.Int64 }

func (t *traffic) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if t.requests.Add(1); key == kmsg.Fetch.Int16() {
		t.fetchedBytes.Add(int64(e2e.BytesRead))
	}
}

func (n *node) viewer(memory int64, options ...kgo.Opt) *viewer {
	v := &viewer{node: n, name: "ann", shared: scan.NewShared(memory), traffic: &traffic{}}
	v.reader, v.recent = n.connect(append(options, kgo.WithHooks(v.traffic))...), tables.NewRecent(v.shared)
	return v
}

// restartingLines holds back all rows.
type restartingLines struct{ lines }

func (l *restartingLines) Restart() bool {
	l.all = nil
	return true
}

func (v *viewer) runTo(ctx context.Context, out scan.Output, script string) (warnings []string, err error) {
	options := v.options
	options.Shared, options.Snapshot, options.Progress = v.shared, v.snapshot, &scan.Progress{}
	options.Warn = func(text string) { warnings = append(warnings, text) }
	session := NewSession(&tables.Cluster{Client: v.reader, Timeout: time.Minute, Masks: v.masks, Recent: v.recent, Viewer: v.name}, options)
	statements, err := syntax.Parse(script)
	for i := 0; i < len(statements) && err == nil; i++ {
		_, scans := statements[i].(*syntax.Select)
		err = session.WithRecentSamples(out, scans, func() error { return session.Run(ctx, statements[i], out) })
	}
	return warnings, err
}

func (v *viewer) run(script string) (rows string, err error) {
	out := &restartingLines{}
	_, err = v.runTo(v.Context(), out, script)
	return out.String(), err
}

func (v *viewer) expect(script, want string) {
	v.Helper()
	if got, err := v.run(script); err != nil || got != want {
		v.Fatalf("%s\ngives %.500s, %v\nwant  %s", script, got, err, want)
	}
}

// compare expects the rows, the warnings and the error of a session that keeps nothing.
func (v *viewer) compare(script string) {
	v.Helper()
	describe := func(out *lines, warnings []string, err error) string {
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(out, slices.Compact(warnings))
	}
	kept, fresh := &restartingLines{}, &lines{}
	warnings, err := v.runTo(v.Context(), kept, script)
	got := describe(&kept.lines, warnings, err)
	warnings, err = v.node.runTo(fresh, script)
	if want := describe(fresh, warnings, err); got != want {
		v.Fatalf("%s\ngives         %.1000s\na fresh scan: %.1000s", script, got, want)
	}
}

func (v *viewer) expectKept(want int) {
	v.Helper()
	if got, _ := v.shared.Kept(); got != want {
		v.Fatalf("%d tables are kept, want %d", got, want)
	}
}

// accounts returns the records of some keys, whose values have a number and a padding.
func accounts(keys, v, padding int) (records []string) {
	for id := range keys {
		records = append(records, fmt.Sprintf(`%d => {"id":%[1]d,"v":%d,"pad":"%s"}`, id, v, strings.Repeat("x", padding)))
	}
	return records
}
