package flow

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

var now = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

const uuid = "0b6c1f0e-7a52-4c0e-9d58-3f2f6c1d9a41"

func topics(names ...string) (all []diagnose.Topic) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		all = append(all, diagnose.Topic{Name: name, Partitions: make([]diagnose.Partition, 1)})
	}
	return all
}

// group returns a group that reads one topic. It has no member if client is empty.
func group(name, topic, client string) diagnose.Group {
	g := diagnose.Group{Name: name, Positions: []diagnose.Position{{Topic: topic, Read: diagnose.Unknown}}}
	if client != "" {
		g.Members = []diagnose.Member{{Client: client}}
		g.Positions[0].Member = &g.Members[0]
	}
	return g
}

func writes(client, topic string, rate float64) admin.ClientUse {
	return admin.ClientUse{Topic: topic, User: "ann", ClientID: client, Access: admin.Writes, Records: rate, Last: now}
}

func reads(client, topic string, rate float64) admin.ClientUse {
	return admin.ClientUse{Topic: topic, User: "ann", ClientID: client, Access: admin.Reads, Records: rate, Last: now}
}

func commits(client, topic, group string, ago time.Duration) admin.ClientUse {
	return admin.ClientUse{Topic: topic, User: "ann", ClientID: client, Access: admin.Commits, Group: group, Last: now.Add(-ago)}
}

func folded(use admin.ClientUse) admin.ClientUse {
	use.Folded = true
	return use
}

func arrowsOf(m Map) (lines []string) {
	for _, a := range m.Arrows {
		from, to, rate := m.Box(a.From), m.Box(a.To), "?"
		if a.Records != nil {
			rate = fmt.Sprint(*a.Records)
		}
		if a.Guessed {
			rate += ", a guess"
		}
		lines = append(lines, fmt.Sprintf("%s %s > %s %s: %s", from.Kind, from.Name, to.Kind, to.Name, rate))
	}
	slices.Sort(lines)
	return lines
}

func TestClientsFindTheirBoxes(t *testing.T) {
	java := "pay-" + uuid + "-StreamThread-1-"
	for name, c := range map[string]struct {
		groups []diagnose.Group
		apps   []streamsapp.Summary
		uses   []admin.ClientUse
		want   []string
	}{
		"ids that differ in a number are one producer": {
			uses: []admin.ClientUse{writes("web-1", "a", 1), writes("web-2", "a", 2), folded(writes("web-*", "a", 4)), writes("s3-up", "a", 1)},
			want: []string{"producer s3-up > topic a: 1", "producer web-* > topic a: 7"},
		},
		"a default id does not join a writer to a group": {
			groups: []diagnose.Group{group("g", "a", "rdkafka")},
			uses:   []admin.ClientUse{reads("rdkafka", "a", 5), commits("rdkafka", "a", "g", 0), writes("rdkafka", "b", 3), reads("rdkafka", "b", 3)},
			want:   []string{"producer rdkafka > topic b: 3", "topic a > group g: 5", "topic b > consumer rdkafka: 3"},
		},
		"a program with its own id reads and writes in one box": {
			groups: []diagnose.Group{group("g", "a", "billing")},
			uses:   []admin.ClientUse{reads("billing", "a", 5), commits("billing", "a", "g", 0), writes("billing", "b", 3)},
			want:   []string{"group g > topic b: 3, a guess", "topic a > group g: 5"},
		},
		"a library's name and version is a default id": {
			groups: []diagnose.Group{group("g", "a", "faststream-0.7.8")},
			uses:   []admin.ClientUse{commits("faststream-0.7.8", "a", "g", 0), writes("faststream-0.7.8", "b", 3)},
			want:   []string{"producer faststream-0.7.8 > topic b: 3", "topic a > group g: 0"},
		},
		"a Spring producer is named after its application": {
			groups: []diagnose.Group{group("mail", "a", "consumer-mail-1")},
			uses:   []admin.ClientUse{writes("mail-producer-1", "b", 3)},
			want:   []string{"group mail > topic b: 3, a guess", "topic a > group mail: 0"},
		},
		"a writer that reads back is one box": {
			uses: []admin.ClientUse{writes("bank", "a", 3), reads("bank", "a", 5)},
			want: []string{"producer bank > topic a: 3", "topic a > producer bank: 5, a guess"},
		},
		"a member that has gone stays with its group": {
			groups: []diagnose.Group{group("g", "a", ""), group("h", "a", "")},
			uses:   []admin.ClientUse{reads("sarama", "a", 5), commits("sarama", "a", "g", time.Second), reads("consumer-h-3", "a", 2)},
			want:   []string{"topic a > group g: 5", "topic a > group h: 2"},
		},
		"an old commit does not claim a new reader": {
			groups: []diagnose.Group{group("g", "a", "")},
			uses:   []admin.ClientUse{reads("rdkafka", "a", 5), commits("rdkafka", "a", "g", time.Hour)},
			want:   []string{"topic a > consumer rdkafka: 5", "topic a > group g: 0"},
		},
		"groups with one client id share the traffic if all keep up": {
			groups: []diagnose.Group{group("g", "a", "kgo"), group("h", "a", "kgo")},
			uses:   []admin.ClientUse{writes("web", "a", 10), reads("kgo", "a", 20)},
			want:   []string{"producer web > topic a: 10", "topic a > group g: 10", "topic a > group h: 10"},
		},
		"and otherwise their rates are unknown": {
			groups: []diagnose.Group{group("g", "a", "kgo"), group("h", "a", "kgo")},
			uses:   []admin.ClientUse{writes("web", "a", 10), reads("kgo", "a", 10)},
			want:   []string{"producer web > topic a: 10", "topic a > group g: ?", "topic a > group h: ?"},
		},
		"groups without members share it too": {
			groups: []diagnose.Group{group("g", "a", ""), group("h", "a", "")},
			uses:   []admin.ClientUse{writes("web", "a", 5), reads("kgo", "a", 10), commits("kgo", "a", "g", 0), commits("kgo", "a", "h", 0)},
			want:   []string{"producer web > topic a: 5", "topic a > group g: 5", "topic a > group h: 5"},
		},
		"a group does not get the traffic of a consumer with the same default id": {
			groups: []diagnose.Group{group("g", "a", "rdkafka")},
			uses:   []admin.ClientUse{writes("web", "a", 10), reads("rdkafka", "a", 20)},
			want:   []string{"producer web > topic a: 10", "topic a > group g: ?"},
		},
		"nor once the group has stopped": {
			groups: []diagnose.Group{group("g", "a", "")},
			uses:   []admin.ClientUse{reads("rdkafka", "a", 10), commits("rdkafka", "a", "g", 30*time.Second)},
			want:   []string{"topic a > consumer rdkafka: 10", "topic a > group g: 0"},
		},
		"a producer with the name of a Java application is not a part of it": {
			apps: []streamsapp.Summary{{Name: "shop", Language: streamsapp.Java}},
			uses: []admin.ClientUse{writes("shop", "a", 5)},
			want: []string{"producer shop > topic a: 5"},
		},
		"applications whose ids differ in a number stay apart": {
			groups: []diagnose.Group{group("app-1", "a", "app-1"), group("app-2", "a", "app-2")},
			apps:   []streamsapp.Summary{{Name: "app-1"}, {Name: "app-2"}},
			uses:   []admin.ClientUse{reads("app-1", "a", 5), reads("app-2", "a", 1), writes("app-2", "b", 1)},
			want:   []string{"application app-2 > topic b: 1", "topic a > application app-1: 5", "topic a > application app-2: 1"},
		},
		"all clients of a Java application are one box, also after it has stopped": {
			groups: []diagnose.Group{group("pay", "a", "")},
			apps:   []streamsapp.Summary{{Name: "pay", Internal: []string{"pay-s-changelog"}}},
			uses: []admin.ClientUse{reads(java+"consumer", "a", 5), writes(java+"producer", "b", 2),
				folded(writes("pay-*-StreamThread-*-producer", "b", 2)), writes(java+"producer", "pay-s-changelog", 9),
				reads(java+"restore-consumer", "pay-s-changelog", 9), reads("audit", "pay-s-changelog", 9)},
			want: []string{"application pay > consumer audit: 9", "application pay > topic b: 4", "topic a > application pay: 5"},
		},
		"a Java application with its own client id": {
			groups: []diagnose.Group{group("pay", "a", "eu-StreamThread-1-consumer")},
			apps:   []streamsapp.Summary{{Name: "pay"}},
			uses:   []admin.ClientUse{writes("eu-StreamThread-2-producer", "b", 2)},
			want:   []string{"application pay > topic b: 2", "topic a > application pay: 0"},
		},
		"what the snapshot lacks is not shown": {
			apps: []streamsapp.Summary{{Name: "pay", Inputs: []string{"a", "hidden"}, Outputs: []string{"hidden"}, DeadLetters: []string{"hidden"}}},
			uses: []admin.ClientUse{writes("web", "hidden", 1), reads("tail", "hidden", 1)},
			want: []string{"topic a > application pay: 0"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &diagnose.Snapshot{Topics: topics("a", "b", "pay-s-changelog"), Groups: c.groups}
			got := arrowsOf(Build(s, nil, Facts{Uses: admin.Uses{Clients: c.uses}, Applications: c.apps}, false))
			if !slices.Equal(got, c.want) {
				t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		})
	}
}

func TestConnectorsStandForTheirClientsAndGroups(t *testing.T) {
	shop := &diagnose.System{ID: "1", Product: "PostgreSQL", Name: "shop"}
	s := &diagnose.Snapshot{Topics: topics("a", "b", "dlq"), Groups: []diagnose.Group{group("connect-out", "a", "gregor-connect/out")},
		Connectors: []diagnose.Connector{{Name: "in", Writes: []string{"b"}, System: shop},
			{Name: "out", Topics: []string{"a"}, DeadLetters: "dlq", System: shop}}}
	uses := []admin.ClientUse{writes("gregor-connect/in", "a", 7), reads("gregor-connect/in", "a", 99), reads("gregor-connect/out", "a", 6)}
	behind := diagnose.Problem{Severity: diagnose.Warning, Subject: diagnose.Subject{Kind: "group", Name: "connect-out"}, Sentence: "behind"}
	m := Build(s, []diagnose.Problem{behind}, Facts{Uses: admin.Uses{Clients: uses}}, false)
	want := []string{"external shop > source in: 7", "sink out > dead_letters dlq: 0", "sink out > external shop: 6",
		"source in > topic a: 7", "source in > topic b: 0", "topic a > sink out: 6"}
	if got := arrowsOf(m); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := m.Box("connector:out").Problems; len(got) != 1 {
		t.Errorf("the sink has the problems %v", got)
	}
}

func TestUnknownTrafficIsNotZero(t *testing.T) {
	s := &diagnose.Snapshot{Topics: topics("a"), Groups: []diagnose.Group{group("g", "a", "kgo")}}
	for _, facts := range []Facts{{Uses: admin.Uses{ClientsDenied: true}}, {usesFailure: "no answer"},
		{allNodesMissing: true, Uses: admin.Uses{Missing: []admin.UncountedNode{{Reason: "too old"}}}}} {
		m := Build(s, nil, facts, false)
		if got := arrowsOf(m); !slices.Equal(got, []string{"topic a > group g: ?"}) || len(m.Incomplete) != 1 {
			t.Errorf("%+v: got %q, and incomplete is %q", facts, got, m.Incomplete)
		}
	}
}

func TestAroundLeavesOutSiblingsAndEndsInCycles(t *testing.T) {
	s := &diagnose.Snapshot{Topics: topics("a", "b", "c")}
	apps := []streamsapp.Summary{{Name: "x", Inputs: []string{"a", "b"}, Outputs: []string{"b"}}, {Name: "y", Inputs: []string{"a", "c"}}}
	m := Build(s, nil, Facts{Applications: apps}, false)
	want := []string{"application x > topic b: 0", "topic a > application x: 0", "topic b > application x: 0"}
	if got := arrowsOf(m.Around(0, "topic:b")); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := arrowsOf(m.Around(1, "topic:b")); len(got) != 2 {
		t.Errorf("the neighbours are %q", got)
	}
}

func TestNamesStayTextInMermaid(t *testing.T) {
	for name, want := range map[string]string{
		"shop.public.order_items-v2":     "shop.public.order_items-v2",
		`"] --> x["<img src=x>`:          "#34;#93; #45;#45;#62; x#91;#34;#60;img src#61;x#62;",
		"a\nclick n1 call f()\x1b\u202e": "a·click n1 call f#40;#41;··",
		"`**b**` _i_ #35; %%{init}%%":    "#96;#42;#42;b#42;#42;#96; #95;i#95; #35;35#59; #37;#37;#123;init#125;#37;#37;",
		"1. fa:fa-car $$x$$":             "1#46; fa#58;fa-car #36;#36;x#36;#36;",
	} {
		if got := mermaidText(name); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}
