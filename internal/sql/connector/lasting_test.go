package connector_test

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/test/harness"
)

const force = "SET 'rebuild.force' = 'true';"

func (s *site) storedConfig(name string) (config map[string]string) {
	s.must(s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/config", nil, &config))
	return config
}

// pauseAndDeleteGroup leaves a query as the expiry of its offsets does. It returns the application.
func (s *site) pauseAndDeleteGroup(name string) string {
	s.run("PAUSE QUERY " + name)
	application := s.storedConfig(name)[wire.QueryApplicationOption]
	harness.Retry(s, func() error { return s.cluster.Admin().Groups.DeleteGroup(s.Context(), application) })
	return application
}

func (s *site) produceID(id int) {
	s.produce(kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"id":%d}`, id)})
}

func (s *site) wantRefusal(script, text string) string {
	s.Helper()
	err := s.try(script).err
	if err == nil || !strings.Contains(err.Error(), text) {
		s.Fatalf("%s: got %v, want an error with %q", script, err, text)
	}
	return err.Error()
}

// applyConfigRemedy makes the change that a text prints.
func (s *site) applyConfigRemedy(text string) {
	s.Helper()
	match := regexp.MustCompile(`"gregor config set --topic (\S+) ([^"]+)"`).FindStringSubmatch(text)
	if match == nil {
		s.Fatalf("there is no command in %q", text)
	}
	for _, pair := range strings.Fields(match[2]) {
		key, value, _ := strings.Cut(pair, "=")
		s.must(s.cluster.Admin().AlterConfigs(s.Context(), admin.TopicResource(match[1]), []admin.ConfigChange{{Key: key, Value: &value}}, false))
	}
}

func TestQueryKeepsItsPositionWithoutItsGroup(t *testing.T) {
	t.Parallel()
	for _, isFirstVersion := range []bool{true, false} {
		s := newSite(t)
		s.createTopic("t", 1, "delete")
		s.produceID(1)
		const statement = "CREATE TABLE q AS SELECT id FROM t"
		want, replacement := []string{`{"id":2}`, `{"id":3}`}, statement+" WHERE id > 0"
		if isFirstVersion {
			s.storeFirstVersion(statement+";", idColumn, continuous.JSON)
			want, replacement = append(want, `{"id":1}`), statement
		} else {
			config := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: statement}
			config[continuous.FromOption] = continuous.Latest
			s.must(s.call(t.Context(), http.MethodPut, "/connectors/q/config", config, nil))
		}
		s.produceID(2)
		s.awaitEnd("q")
		s.pauseAndDeleteGroup("q")
		s.produceID(3)
		var offsets struct{ Lag struct{ Records *int64 } }
		s.must(s.call(t.Context(), http.MethodGet, "/connectors/q/offsets?expand=lag", nil, &offsets))
		if lag := offsets.Lag.Records; lag != nil && *lag != 1 {
			t.Errorf("the lag is %d", *lag)
		}
		s.wantRefusal("CREATE TABLE q AS SELECT id, COUNT(*) AS n FROM t GROUP BY id", "q is a stream, but the new results would replace each other")
		s.run(replacement + "; RESUME QUERY q")
		s.awaitEnd("q")
		s.awaitValues("the results", want, func() []string { return s.values("q", false) })
	}
}

func TestReplacementAfterAResetKeepsTheStart(t *testing.T) {
	t.Parallel()
	const fromLatest = "CREATE TEMPORARY TABLE t (id BIGINT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json', " +
		"'scan.startup.mode' = 'latest-offset');"
	const ungrouped, grouped = "CREATE TABLE q AS SELECT id FROM t;", "CREATE TABLE q AS SELECT SUM(id) AS total FROM t;"
	for name, c := range map[string]struct {
		create      func(*site)
		replacement string
		want        string
	}{
		"version 1": {func(s *site) {
			topics, err := s.cluster.Admin().Topics(s.Context(), "t")
			s.must(err)
			s.storeFirstVersion(ungrouped, idColumn, continuous.JSON, map[string]string{
				continuous.FromOption: continuous.Latest, wire.QueryAssignedPrefix + "start": continuous.Identity(topics[0]) + ":1"})
		}, grouped, `{"total":14}`},
		"sql.from": {func(s *site) {
			config := map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: ungrouped, continuous.FromOption: continuous.Latest}
			s.must(s.call(s.Context(), http.MethodPut, "/connectors/q/config", config, nil))
		}, grouped, `{"total":14}`},
		"startup mode":   {func(s *site) { s.run(fromLatest + ungrouped) }, fromLatest + grouped, `{"total":14}`},
		"no longer asks": {func(s *site) { s.run(fromLatest + ungrouped) }, grouped, `{"total":15}`},
		"newly asks":     {func(s *site) { s.run(ungrouped) }, fromLatest + grouped, `{"total":8}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.createTopic("t", 1, "delete")
			s.produceID(1)
			c.create(s)
			s.produceID(2)
			s.awaitEnd("q")
			s.run(force + "RESET QUERY q")
			s.must(s.cluster.Admin().DeleteTopic(t.Context(), "q"))
			s.produceID(4)
			s.run(c.replacement + "RESUME QUERY q")
			s.produceID(8)
			s.awaitEnd("q")
			s.awaitTotal(c.want)
		})
	}
}

func TestQueryFailsIfItsPositionIsLost(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	s.run("CREATE TABLE q AS SELECT id FROM t")
	s.awaitEnd("q")
	s.must(s.cluster.Admin().DeleteTopic(t.Context(), s.pauseAndDeleteGroup("q")+manifest.PositionsSuffix))
	s.run("RESUME QUERY q")
	harness.Retry(s, func() error {
		if p := s.progressOf("q"); !strings.Contains(p.failure, "RESET QUERY q;") && len(s.records("q")) == 1 {
			return errors.New("the query has not failed")
		}
		return nil
	})
	if n := len(s.records("q")); n != 1 {
		t.Fatalf("there are %d results", n)
	}
	s.wantRefusal("RESET QUERY q", force)
	s.run(force + "RESET QUERY q; RESUME QUERY q")
	s.awaitValues("the results", []string{`{"id":1}`, `{"id":1}`}, func() []string { return s.values("q", false) })
}

func TestResultsOfABackfillLastAsLongAsTheirInputs(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s := newSite(t)
	for _, topic := range []string{"t", "own"} {
		_, err := kadm.NewClient(s.cluster.Client).CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("604800000")}, topic)
		s.must(err)
	}
	const counts = " SELECT window_start, COUNT(*) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(at), INTERVAL '1' MINUTE) GROUP BY window_start;"
	s.run("CREATE TEMPORARY TABLE t (at TIMESTAMP_LTZ, WATERMARK FOR at AS at - INTERVAL '30' SECOND);" +
		"CREATE TABLE q AS" + counts + "INSERT INTO own" + counts +
		"CREATE TABLE next AS SELECT n FROM q; CREATE TABLE plain AS SELECT at FROM t")
	for _, age := range []time.Duration{30 * day, 29 * day, 40 * 365 * day} { // the last one is from a wrong clock
		s.produce(kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"at":%q}`, time.Now().Add(-age).UTC().Format(time.RFC3339))})
		s.awaitEnd("q") // within one commit, no record is late
	}
	s.awaitValues("the chain", []string{`{"n":1}`}, func() []string { return s.values("next", false) })
	wantDays := func(topic string, least, most time.Duration) {
		t.Helper()
		configs, err := s.cluster.Configs(t.Context(), topic)
		s.must(err)
		ms, _ := strconv.ParseInt(configs["retention.ms"], 10, 64)
		if days := time.Duration(ms) * time.Millisecond / day; days < least || days > most {
			t.Fatalf("%s keeps %d days", topic, days)
		}
	}
	s.awaitEnd("q")
	s.awaitEnd("plain")
	wantDays("q", 37, 70)
	wantDays("next", 37, 70)
	wantDays("plain", 7, 7)
	wantDays("own", 7, 7)
	harness.Retry(s, func() error {
		for _, warning := range s.progressOf("own").Warnings {
			if strings.Contains(warning, "retention") {
				s.applyConfigRemedy(warning)
				return nil
			}
		}
		return errors.New("there is no warning")
	})
	wantDays("own", 37, 70)
}

// produceRow writes a row of a snapshot.
func (s *site) produceRow(partition int32, id int, mark string) {
	s.produce(kgo.Record{Topic: "rows", Partition: partition, Key: fmt.Appendf(nil, `{"id":%d}`, id),
		Value: fmt.Appendf(nil, `{"op":"r","before":null,"after":{"id":%d},"source":{"snapshot":%q}}`, id, mark)})
}

func (s *site) trimRows(partition int32, before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("rows", partition, before, -1)
	results, err := kadm.NewClient(s.cluster.Client).DeleteRecords(s.Context(), offsets)
	s.must(errors.Join(err, results.Error()))
}

func TestTableIsWholeAgainAfterAMarkedSnapshot(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	_, err := kadm.NewClient(s.cluster.Client).CreateTopic(t.Context(), 2, 1, nil, "rows")
	s.must(err)
	s.produceRow(0, 1, "first")
	s.produceRow(0, 2, "last")
	const statement, lost = "CREATE TABLE q AS SELECT id FROM rows", "has lost its oldest records"
	notices := strings.Join(s.try(statement).notices, "\n")
	s.awaitEnd("q")
	s.trimRows(0, 1)

	refusal := s.wantRefusal("RESET QUERY q", lost)
	s.produceRow(0, 3, "true")
	s.awaitValues("the running query", []string{`{"id":1}`, `{"id":2}`, `{"id":3}`}, func() []string { return s.values("q", true) })
	s.run(regexp.MustCompile(`CREATE TEMPORARY [^;]+;`).FindString(refusal) + statement)
	s.partOf(refusal, "only a replacement can change that")

	s.applyConfigRemedy(notices)
	s.produceRow(0, 1, "first_in_data_collection")
	s.produceRow(1, 4, "true")
	s.wantRefusal("SELECT id FROM rows", lost)
	s.produceRow(0, 3, "last_in_data_collection")
	if rows := s.run("SELECT id FROM rows"); len(rows) != 4 {
		t.Errorf("the rows are %s", rows)
	}
	o := s.try(statement + "; RESET QUERY q")
	if o.err != nil || o.warnings != nil || strings.Contains(fmt.Sprint(o.notices), "retention will remove") {
		t.Errorf("%+v: %v", o, o.err)
	}
	s.awaitValues("the rebuilt query", []string{`{"id":1}`, `{"id":2}`, `{"id":3}`, `{"id":4}`}, func() []string { return s.values("q", true) })
	s.applyConfigRemedy(`"gregor config set --topic rows cleanup.policy=compact,delete"`)
	s.trimRows(1, 1)
	s.wantRefusal("SELECT id FROM rows", lost)
}
