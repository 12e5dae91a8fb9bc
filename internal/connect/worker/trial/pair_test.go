package trial

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/icebergsink"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	unwrapStep = "transforms=u transforms.u.type=ExtractNewRecordState "
	dropStep   = unwrapStep + "transforms.u.delete.tombstone.handling.mode=drop "
	hideStep   = "transforms=h transforms.h.type=ReplaceField$Value transforms.h.exclude=body "
)

func sampledPair(source, sink string) configPair {
	configs := configPair{{"connector.class": "Database", "topic.prefix": "db"}, {"connector.class": "IcebergSink", "topics": "t"}}
	for of, settings := range []string{source, sink} {
		configs = configs.with(setting(side(of), strings.Fields("value.converter=Avro "+settings)...))
	}
	return configs
}

func trialsFor(configs configPair) *Pair {
	plugins := map[string]*connect.Plugin{
		"IcebergSink": icebergsink.Plugin("", memory.NewPool(1<<20)),
		"Database": {Class: "Database", Options: []connect.Option{
			{Name: "tombstones.on.delete", Default: "true"}, {Name: "skipped.operations", Default: "t"},
			{Name: placeholderOption, Default: string(debezium.DefaultPlaceholder)},
		}},
	}
	installed := Installed{
		Defaults: map[string]string{
			"key.converter": "JsonConverter", "value.converter": "JsonConverter", "header.converter": "SimpleHeaderConverter",
		},
		Plugin:  func(config map[string]string) *connect.Plugin { return plugins[config["connector.class"]] },
		Options: func(p *connect.Plugin) []connect.Option { return cmp.Or(p, &connect.Plugin{}).Options },
	}
	return NewPair(installed, configs[sourceSide], configs[sinkSide])
}

// The matrix in test/e2e/roundtrip has many more pipelines, with real databases.
func TestSourcesThatSpoilUpsertsAreNamed(t *testing.T) {
	const plain = "value.converter=Json value.converter.schemas.enable=false "
	table := host.TableStatus{Topic: "t"}
	for _, c := range []struct{ source, sink, want string }{
		{unwrapStep, "", ""},
		{"skipped.operations=none", "", ""},
		{"transforms=i transforms.i.type=InsertField$Value transforms.i.topic.field=t", "", ""},
		{plain, plain, ""},
		{plain + unwrapStep, plain, ""},
		{plain + unwrapStep, plain + "types.from.header=none", " types.from.header=value on the sink"},
		{unwrapStep + "skipped.operations=none", "", "drops the truncations"},
		{"unavailable.value.placeholder=own", "", "overwrites large values"},
		{"", "", ""},
		{"value.converter=Json", "value.converter=Json", ""},
		{dropStep, "", "deleted rows stay"},
		{"", hideStep, `"h" acts on the envelope`},
	} {
		configs := sampledPair(c.source, c.sink)
		wantSound := func(edits ...edit) {
			t.Helper()
			if v := trialsFor(configs.with(edits...)).verdictOn(table); v.flaws != nil || v.unchecked != "" {
				t.Errorf("%+v: got %+v", c, v)
			}
		}
		if c.want == "" {
			wantSound()
			continue
		}
		text := trialsFor(configs).verdictOn(table).explain("shop", configs[sinkSide])
		if !strings.Contains(text, c.want) {
			t.Errorf("%+v: got %s", c, text)
		}
		printed := func(of side, end string) edit {
			settings := regexp.MustCompile(`( \S+=\S*)+` + end).FindString(strings.ReplaceAll(text, "'", ""))
			return setting(of, strings.Fields(strings.TrimSuffix(settings, end))...)
		}
		wantSound(printed(sourceSide, " on the source"), printed(sinkSide, " on the sink"))
		wantSound(printed(sinkSide, "$"))
	}
}

func TestTablesShareATrialUnlessAPredicateTellsThemApart(t *testing.T) {
	only := "transforms.u.predicate=p predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern=.*7"
	trials := trialsFor(sampledPair(dropStep+only, ""))
	for i := range 300 {
		if v := trials.verdictOn(host.TableStatus{Topic: fmt.Sprint("t", i)}); (v.flaws != nil) != (i%10 == 7) {
			t.Fatalf("table %d: got %+v", i, v)
		}
	}
	if len(trials.verdicts) != 2 {
		t.Errorf("got %d trials, want 2", len(trials.verdicts))
	}
}

func TestForeignSourceGetsANoteUntilADeletionArrives(t *testing.T) {
	table := host.TableStatus{Topic: "t", Source: host.SourceFacts{Table: "public.t", HasEvents: true}}
	judge := func(sink string) verdict {
		return trialsFor(configPair{nil, sampledPair("", sink)[sinkSide]}).verdictOn(table)
	}
	v := judge("")
	if notes := fmt.Sprint(v.notesOn(table)); v.flaws != nil || !strings.Contains(notes, "not a connector of this cluster") {
		t.Errorf("got %+v", v)
	}
	if table.Source.HasDeletions = true; v.notesOn(table) != nil {
		t.Errorf("got the notes %q", v.notesOn(table))
	}
	for _, sink := range []string{hideStep, dropStep} {
		if v := judge(sink); v.cure == nil || v.cure.settings[sourceSide] != nil {
			t.Errorf("%s: got %+v", sink, v)
		}
	}
}
