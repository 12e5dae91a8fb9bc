package connector_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/test/harness"
)

// idColumn is the option sql.tables that plan version 1 has for the records of produceID.
const idColumn = "CREATE TEMPORARY TABLE t (id DECIMAL, _key STRING, _value STRING) WITH ('read' = 'stream');"

// storeFirstVersion leaves behind what 0.8 did for a query: its output, and its configuration in the workers' topic. No request can
// create such a query. Its inputs must have one partition.
func (s *site) storeFirstVersion(script, columns, format string, options ...map[string]string) {
	s.Helper()
	config := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: script, wire.QueryTablesOption: columns,
		continuous.VersionOption: "1"}
	for _, more := range options {
		maps.Copy(config, more)
	}
	p, err := continuous.Load(s.Context(), config)
	s.must(err)
	name := p.Output.Topic
	config["name"] = name
	assigned := map[string]string{"application": "sql-" + name + "-n0123456789ab", "inputs": strings.Join(p.Inputs(), ","), "output": name,
		"format": format, "columns": p.Table().Frozen(), "partitions": "1", "stores": strconv.Itoa(len(p.Meanings()))}
	if !p.Output.IsUpdating {
		assigned["retention"] = "-1"
	}
	for key, text := range assigned {
		config[wire.QueryAssignedPrefix+key] = text
	}
	s.must(p.CreateTopics(s.Context(), s.cluster, false))
	record, err := json.Marshal(map[string]any{"properties": config})
	s.must(err)
	harness.Retry(s, func() error {
		_, err := s.cluster.Admin().Topics(s.Context(), "connect-configs")
		return err
	})
	s.produce(kgo.Record{Topic: "connect-configs", Key: []byte("connector-" + name), Value: record})
	harness.Retry(s, func() error { return s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/status", nil, nil) })
}

const sumOfIDs = "CREATE TABLE q AS SELECT SUM(id) AS total FROM t;"

// newSiteWithFirstVersion has the query sumOfIDs, which has read the id 1.
func newSiteWithFirstVersion(t *testing.T) *site {
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	s.storeFirstVersion(sumOfIDs, idColumn, continuous.JSON)
	s.awaitEnd("q")
	return s
}

func (s *site) awaitTotal(want string) {
	s.Helper()
	s.awaitValues("the results", []string{want}, func() []string { return s.values("q", true) })
}

func (s *site) wantVersion(name, want string) {
	s.Helper()
	if got := s.configOf(name)[continuous.VersionOption]; got != want {
		s.Errorf("%s has the plan version %q, want %q", name, got, want)
	}
}

// wantRejected puts the configuration of a query, and returns the parts of the error that match a pattern.
func (s *site) wantRejected(name string, config map[string]string, pattern string) []string {
	s.Helper()
	err := s.call(s.Context(), http.MethodPut, "/connectors/"+name+"/config", config, nil)
	if err == nil {
		s.Fatalf("the worker has accepted %v", config)
	}
	match := regexp.MustCompile(pattern).FindStringSubmatch(err.Error())
	if match == nil {
		s.Fatalf("got %v, want an error that matches %s", err, pattern)
	}
	return match
}

func with(config map[string]string, key, text string) map[string]string {
	config = maps.Clone(config)
	config[key] = text
	return config
}

func TestFirstVersionTakesItsOwnExport(t *testing.T) {
	t.Parallel()
	s := newSiteWithFirstVersion(t)
	stored := s.configOf("q")
	withoutTables := exported(stored)
	delete(withoutTables, wire.QueryTablesOption)
	for _, config := range []map[string]string{exported(stored), withoutTables, stored} {
		s.must(s.call(t.Context(), http.MethodPut, "/connectors/q/config", with(config, "tasks.max", "1"), nil))
		if got, want := s.configOf("q"), with(stored, "tasks.max", "1"); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	s.produceID(2)
	s.awaitTotal(`{"total":3}`)

	s.run("DROP QUERY q")
	s.wantRejected("q", exported(stored), "no query can be created")
}

func TestFirstVersionIsRebuiltWithTheNewest(t *testing.T) {
	t.Parallel()
	const doubled = "CREATE TABLE q AS SELECT 2 * SUM(id) AS total FROM t;"
	put := func(key, text string) func(*site) {
		return func(s *site) {
			s.must(s.call(s.Context(), http.MethodPut, "/connectors/q/config", with(exported(s.configOf("q")), key, text), nil))
		}
	}
	for name, c := range map[string]struct {
		change func(*site)
		want   string
	}{
		"reset":     {func(s *site) { s.run("RESET QUERY q") }, `{"total":3}`},
		"statement": {func(s *site) { s.run(doubled) }, `{"total":6}`},
		"export":    {put(wire.QueryOption, doubled), `{"total":6}`},
		"columns":   {put(wire.QueryTablesOption, "-- plan version 3\n"+idColumn), `{"total":3}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteWithFirstVersion(t)
			stored := s.configOf("q")
			s.wantRejected("q", with(stored, continuous.FromOption, continuous.Latest), "a rebuild from other offsets would lack records")
			if got := s.configOf("q"); !maps.Equal(got, stored) {
				t.Errorf("got %v, want %v", got, stored)
			}
			c.change(s)
			s.awaitNoRebuild("q")
			s.wantVersion("q", planversion.Newest.Stored())
			s.produceID(2)
			s.awaitTotal(c.want)
			s.wantRejected("q", exported(stored), "no query can be created or changed")
		})
	}
}

func (s *site) awaitNoRebuild(name string) {
	s.Helper()
	harness.Retry(s, func() error {
		if phase := s.configOf(name)[wire.QueryPhaseOption]; phase != "" {
			return fmt.Errorf("the rebuild of %s is in the phase %s", name, phase)
		}
		return nil
	})
}

func TestExportOfFirstVersionCreatesNoQuery(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	export := func(name string) map[string]string {
		return map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: "CREATE TABLE " + name + " AS SELECT id FROM t",
			wire.QueryTablesOption: idColumn, continuous.VersionOption: "1"}
	}
	remedy := s.wantRejected("a", export("a"), `remove the option (\S+), or begin it with the line \\"(.+?)\\"`)
	s.wantRejected("a", with(export("a"), wire.QueryTablesOption, "-- plan version 1\n"+idColumn), "no query can be created")

	removed := export("a")
	delete(removed, remedy[1])
	for name, config := range map[string]map[string]string{"a": removed, "b": with(export("b"), remedy[1], remedy[2]+"\n"+idColumn)} {
		s.must(s.call(t.Context(), http.MethodPut, "/connectors/"+name+"/config", config, nil))
		s.wantVersion(name, planversion.Newest.Stored())
		s.awaitValues("the results", []string{`{"id":1}`}, func() []string { return s.values(name, false) })
	}
}
