package inventory

import (
	"errors"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

var first = kafka.TopicPartition{Topic: "t"}

func side() Side {
	s := Side{Topics: map[string]Topic{"t": {Partitions: []Range{{10, 100}}, Configs: TopicConfigs(config.Layers{}), Erasures: []string{"erasure 1"}}},
		Settings: NodeSettings(config.Layers{}), Schemas: map[string]string{"id 1": "cents"},
		Groups: map[string]Group{"jobs": {Configs: GroupConfigs(config.Group{})}},
		ACLs: []auth.ACL{{Type: auth.Topic, Pattern: auth.Prefixed, Name: "t", Principal: "User:shop", Host: "*", Operation: auth.Write,
			Permission: auth.Allow}},
		Quotas:   map[string]map[string]float64{"user=shop": {"producer_byte_rate": 1e6}},
		Remedies: map[Kind]string{Records: "copy {topic}"}}
	s.SetPosition("g", false, first, 50)
	s.SetPosition("jobs", true, first, 85)
	return s
}

func TestEachItemIsComparedWithItsEffectAndRemedy(t *testing.T) {
	const skipped, misread, deleted = "; records would be skipped|", "; records would be misread|", "; records would be deleted|"
	for _, c := range []struct {
		want   string
		change func(there, here *Side)
	}{
		{"", func(_, _ *Side) {}},
		{"t: the topic there, none here" + skipped + "copy t", func(_, h *Side) { h.Topics = nil }},
		{"t-0: offsets 10 to 99 there, offsets 10 to 89 here" + skipped + "copy t", func(_, h *Side) { h.Topics["t"].Partitions[0].End = 90 }},
		{"retention.ms of t: -1 there, 604800000 here" + deleted + "gregor config set --topic t retention.ms=-1",
			func(o, _ *Side) { o.Topics["t"].Configs["retention.ms"] = "-1" }},
		{"retention.ms of t: 604800000 there, -1 here|gregor config set --topic t retention.ms=604800000",
			func(_, h *Side) { h.Topics["t"].Configs["retention.ms"] = "-1" }},
		{"", func(o, h *Side) {
			o.Topics["t"].Configs["cleanup.policy"], h.Topics["t"].Configs["cleanup.policy"] = "compact,delete", "delete, compact"
		}},
		{"num.partitions: 3 there, 1 here|restart each node with --set num.partitions=3", func(o, _ *Side) { o.Settings["num.partitions"] = "3" }},
		{"schemas, id 1: cents there, euros here" + misread, func(_, h *Side) { h.Schemas["id 1"] = "euros" }},
		{"group g in t-0: 50 there, 60 here" + skipped + "gregor group reset g --topic t:0 --to 50",
			func(_, h *Side) { h.SetPosition("g", false, first, 60) }},
		{"group g in t-0: 50 there, 20 here; records would be read again|gregor group reset g --topic t:0 --to 50",
			func(_, h *Side) { h.SetPosition("g", false, first, 20) }},
		{"", func(o, h *Side) { o.SetPosition("g", false, first, 3); h.SetPosition("g", false, first, 10) }},
		{"group jobs in t-0: 85 there, none here" + skipped + "gregor group reset jobs --topic t:0 --to 85 --create --share",
			func(_, h *Side) { delete(h.Groups, "jobs") }},
		{"share.isolation.level of group jobs: read_committed there, read_uncommitted here" + misread +
			"gregor config set --group jobs share.isolation.level=read_committed",
			func(o, _ *Side) { o.Groups["jobs"].Configs["share.isolation.level"] = "read_committed" }},
		{"ACL User:shop write=topic:t*: allow there, none here|gregor user allow shop --right 'write=topic:t*'", func(_, h *Side) { h.ACLs = nil }},
		{"quota user=shop producer_byte_rate: 1000000 there, none here|gregor quota set user=shop --produce 1000000",
			func(_, h *Side) { h.Quotas = nil }},
		{"erasure 1 of t: erased there, not erased here" + misread, func(_, h *Side) { h.Topics["t"].Erasures[0] = "erasure 2" }},
		{"quotas: not checked, because it is denied|", func(o, _ *Side) { o.Quotas = nil; o.Fail(Quota, errors.New("it is denied")) }},
	} {
		there, here := side(), side()
		c.change(&there, &here)
		var lines []string
		for _, d := range Compare(there, here) {
			lines = append(lines, Text(d, "there")+"|"+d.Remedy)
		}
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("got  %q\nwant %q", got, c.want)
		}
	}
}
