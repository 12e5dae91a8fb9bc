package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// None is the value of an item that a side lacks.
const None = "none"

type comparison struct {
	there, here Side
	kind        Kind
	found       []wire.Difference
}

// Compare returns the differences between an original and its copy, in a fixed order.
func Compare(there, here Side) []wire.Difference {
	c := &comparison{there: there, here: here, found: []wire.Difference{}}
	steps := map[Kind]func(){Records: c.records, TopicConfig: c.topicConfigs, NodeSetting: c.settings, Schemas: c.schemas,
		Position: c.positions, GroupConfig: c.groupConfigs, ACL: c.acls, Quota: c.quotas, Erasure: c.erasures}
	for _, c.kind = range Kinds {
		if reason := cmp.Or(there.Unchecked[c.kind], here.Unchecked[c.kind]); reason != "" {
			c.add(wire.Difference{There: reason, Effect: wire.Unchecked})
		} else {
			steps[c.kind]()
		}
	}
	return c.found
}

// Obstacles returns the differences that would skip, misread or delete records.
func Obstacles(all []wire.Difference) []wire.Difference {
	return slices.DeleteFunc(slices.Clone(all), func(d wire.Difference) bool { return !d.Obstacle() })
}

func (c *comparison) add(d wire.Difference) {
	d.Kind = c.kind
	if d.Remedy == "" && d.Effect != wire.Unchecked {
		d.Remedy = strings.ReplaceAll(c.here.Remedies[c.kind], "{topic}", d.Topic)
	}
	c.found = append(c.found, d)
}

func sorted[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func (r Range) String() string {
	if r.Start >= r.End {
		return fmt.Sprintf("empty at offset %d", r.End)
	}
	return fmt.Sprintf("offsets %d to %d", r.Start, r.End-1)
}

func (c *comparison) records() {
	for _, name := range sorted(c.there.Topics) {
		there := c.there.Topics[name].Partitions
		here, exists := c.here.Topics[name]
		if !exists {
			c.add(wire.Difference{Topic: name, There: "the topic", Here: None, Effect: wire.Skips})
		}
		for n := 0; here.Partitions != nil && n < len(there); n++ {
			d := wire.Difference{Topic: name, Name: kafka.TopicPartition{Topic: name, Partition: int32(n)}.String(),
				There: there[n].String(), Here: None, Effect: wire.Skips}
			if n < len(here.Partitions) {
				own := here.Partitions[n]
				if lacks := own.Start > there[n].Start || own.End < there[n].End; !lacks || there[n].Start >= there[n].End {
					continue
				}
				d.Here = own.String()
			}
			c.add(d)
		}
	}
}

func (c *comparison) schemas() {
	for _, name := range sorted(c.there.Schemas) {
		if there, here := c.there.Schemas[name], c.here.Schemas[name]; there != here {
			c.add(wire.Difference{Name: name, There: there, Here: cmp.Or(here, None), Effect: wire.Misreads})
		}
	}
}

func (c *comparison) erasures() {
	for _, name := range sorted(c.there.Topics) {
		here, exists := c.here.Topics[name]
		for _, erasure := range c.there.Topics[name].Erasures {
			if exists && !slices.Contains(here.Erasures, erasure) {
				c.add(wire.Difference{Topic: name, Name: erasure, There: "erased", Here: "not erased", Effect: wire.Misreads})
			}
		}
	}
}

func (c *comparison) positions() {
	for _, name := range sorted(c.there.Groups) {
		positions := c.there.Groups[name].Positions
		for _, topic := range sorted(positions) {
			if _, exists := c.here.Topics[topic]; !exists {
				continue
			}
			for _, n := range sorted(positions[topic]) {
				c.position(name, kafka.TopicPartition{Topic: topic, Partition: n})
			}
		}
	}
}

// position compares where a group goes on in a partition. An offset outside the copy counts as its nearer end.
func (c *comparison) position(group string, tp kafka.TopicPartition) {
	there := c.there.Groups[group].Positions[tp.Topic][tp.Partition]
	here, has := c.here.Groups[group].Positions[tp.Topic][tp.Partition]
	want, got, atEnd := there, here, false
	if ranges := c.here.Topics[tp.Topic].Partitions; uint(tp.Partition) < uint(len(ranges)) {
		r := ranges[tp.Partition]
		want, got = min(max(there, r.Start), r.End), max(here, r.Start)
		atEnd = want == r.End
	}
	if there < 0 || has && (got == want || here == there) {
		return
	}
	d := wire.Difference{Topic: tp.Topic, Group: group, Name: tp.String(), There: strconv.FormatInt(there, 10), Here: None, Effect: wire.Repeats}
	flags := []string{"--topic", fmt.Sprintf("%s:%d", tp.Topic, tp.Partition), "--to", strconv.FormatInt(want, 10)}
	if has {
		d.Here = strconv.FormatInt(here, 10)
	} else if flags = append(flags, "--create"); c.there.Groups[group].Share {
		flags = append(flags, "--share")
	}
	if has && got > want || !has && !atEnd { // without a position, a client starts at the end by default
		d.Effect = wire.Skips
	}
	d.Remedy = diagnose.CommandFor("group reset", group, flags...)
	c.add(d)
}
