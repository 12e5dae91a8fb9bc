package manage

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

type describedTopic struct {
	topicSummary
	Size   *int64           `json:"size"` // nil if no broker reports it
	Tiered *diagnose.Tiered `json:"tiered,omitempty"`
	Link   *admin.TopicLink `json:"link,omitempty"`
	recordCount
	Configs    []admin.Config       `json:"configs"`
	Partitions []describedPartition `json:"partition_list"`
	NotChecked diagnose.NotChecked  `json:"not_checked,omitempty"`
	timed      bool
}

type describedPartition struct {
	admin.Partition
	Start *int64 `json:"start"`
	End   *int64 `json:"end"`
	Size  *int64 `json:"size"`
	recordCount
	// Delayed is nil unless the topic has timed delivery.
	Delayed *admin.Delayed `json:"delayed,omitempty"`
}

// recordCount is the number of records in a topic or a partition.
type recordCount struct {
	Records *int64 `json:"records"` // nil if it is unknown
	UpTo    bool   `json:"records_up_to,omitempty"`
	text    string
}

func countOf(a diagnose.Amount) recordCount {
	if a.Unknown {
		return recordCount{text: amountText(a)}
	}
	return recordCount{&a.N, a.UpTo, amountText(a)}
}

func topicDescribe(c *command.Connection) *cobra.Command {
	return command.ArgumentFlag(c.Command(&cobra.Command{
		Use:   "describe TOPIC…",
		Short: "Show partitions, replicas, offsets, sizes and changed configs of topics",
		Long: `START is the offset of the first record, and END is the offset after the last record. RECORDS leaves out
transaction markers and aborted records. SIZE is the total disk space used by all replicas.
For a topic with timed delivery, DELAYED is the number of records that are not due yet.

JSON fields of each item: topic, id, internal, partitions, replication, size, tiered (bytes, objects, lag_bytes, lag_segments, lag_seconds), link (name, state), records, records_up_to, configs (the fields of "gregor config get"), partition_list (topic, partition, leader, leader_epoch, replicas, isr, offline, start, end, size, records, records_up_to, delayed, error), not_checked (part, what, why).`,
		Example: `  gregor topic describe orders
  gregor topic describe orders -o json | jq '.[0].partition_list[].end'`,
		Args:              command.AtLeast(1, "topic name"),
		ValidArgsFunction: c.CompleteTopics,
	}, func(s *command.Session, args []string) error {
		topics, err := s.Admin.Topics(s.Ctx, args...)
		if err != nil {
			return err
		}
		s.Admin.Placement.NoteMoves(s.Ctx, topics)
		tiered := s.Admin.TieredTopics(s.Ctx)
		list := admin.Each(topics, func(t admin.Topic) describedTopic { return describeTopic(s, t, tiered) })
		links, err := s.Admin.Links.TopicLinks(s.Ctx)
		for i, t := range topics {
			list[i].Link = links[t.Name]
			list[i].note(diagnose.PartLinks, err)
		}
		return s.Print(list, func(w *strings.Builder) error {
			for i, t := range list {
				if i > 0 {
					w.WriteString("\n")
				}
				if err := t.write(w); err != nil {
					return err
				}
				writeUnchecked(w, t.NotChecked)
			}
			return nil
		})
	}), "topic", c.CompleteTopics)
}

// note records a part as not checked, unless err is nil.
func (d *describedTopic) note(part diagnose.Part, err error) {
	if err != nil {
		d.NotChecked.Add(part, admin.Reason(err))
	}
}

// describeTopic notes the values that it cannot fetch, so that a topic can be described while some brokers are down.
func describeTopic(s *command.Session, topic admin.Topic, tiered admin.TieredLookup) describedTopic {
	d := describedTopic{topicSummary: summarize(topic), Configs: []admin.Config{}, Partitions: []describedPartition{}}
	starts, startsErr := s.Admin.StartOffsets(s.Ctx, topic.Name)
	ends, endsErr := s.Admin.EndOffsets(s.Ctx, topic.Name)
	sizes, err := s.Admin.Sizes(s.Ctx, topic)
	d.note(diagnose.PartSizes, err)
	for _, p := range topic.Partitions {
		one := describedPartition{Partition: p, Start: starts.Known(p.Topic, p.Partition), End: ends.Known(p.Topic, p.Partition)}
		if one.Start == nil || one.End == nil {
			d.note(diagnose.PartOffsets, cmp.Or(startsErr, endsErr, errors.New("a partition has no leader that answers")))
		}
		if size, ok := sizes[p.Partition]; ok {
			one.Size = &size
			total := size
			if d.Size != nil {
				total += *d.Size
			}
			d.Size = &total
		}
		d.Partitions = append(d.Partitions, one)
	}
	d.countRecords(s)
	entries, err := s.Admin.Configs(s.Ctx, admin.TopicResource(topic.Name))
	if err != nil {
		d.NotChecked.Add(diagnose.PartConfigs, admin.ConfigsReason(err))
	}
	for _, e := range entries {
		if e.Source == "topic" {
			d.Configs = append(d.Configs, e)
		}
		if e.Key == "remote.storage.enable" && strings.EqualFold(configText(e), "true") {
			d.Tiered, err = tiered(topic.Name)
			d.note(diagnose.PartTiered, err)
		}
		if e.Key == config.TimedDelivery && strings.EqualFold(configText(e), "true") {
			d.addDelayed(s.Admin.Delayed(s.Ctx, topic))
		}
	}
	return d
}

func (d *describedTopic) countRecords(s *command.Session) {
	var ranges []admin.Range
	for _, p := range d.Partitions {
		ranges = append(ranges, admin.Range{TopicPartition: admin.TopicPartition{Topic: p.Topic, Partition: p.Partition.Partition},
			From: admin.OrUnknown(p.Start), To: admin.OrUnknown(p.End)})
	}
	var total diagnose.Amount
	for i, records := range s.Admin.CountRanges(s.Ctx, ranges, false) {
		d.Partitions[i].recordCount, total = countOf(records), total.Add(records)
	}
	d.recordCount = countOf(total)
}

func (d *describedTopic) addDelayed(delayed map[int32]admin.Delayed) {
	d.timed = true
	for i, p := range d.Partitions {
		if one, ok := delayed[p.Partition.Partition]; ok {
			d.Partitions[i].Delayed = &one
		} else {
			d.NotChecked.Add(diagnose.PartDelayed, "a leader is down or still counts them")
		}
	}
}

func (d describedTopic) write(w *strings.Builder) error {
	fmt.Fprintf(w, "topic        %s\nid           %s\npartitions   %d\nreplication  %d\n", d.Topic, d.ID, len(d.Partitions), d.Replication)
	fmt.Fprintf(w, "records      %s\n", d.text)
	if d.Size != nil {
		fmt.Fprintf(w, "size         %s\n", bytesize.Format(*d.Size))
	}
	if d.Link != nil {
		fmt.Fprintf(w, "link         %s (%s)\n", d.Link.Name, linkStateText(d.Link.State))
	}
	if d.Tiered != nil {
		fmt.Fprintf(w, "tiered       %s\n", tieredText(*d.Tiered))
	}
	for i, e := range d.Configs {
		fmt.Fprintf(w, "%-13s%s=%s\n", map[bool]string{true: "configs"}[i == 0], e.Key, configText(e))
	}
	w.WriteString("\n")
	columns := []string{"PARTITION", "LEADER", "REPLICAS", "ISR", "START", "END", "SIZE", "RECORDS"}
	if d.timed {
		columns = append(columns, "DELAYED", "NEXT DUE")
	}
	t := command.NewTable(columns...)
	for _, p := range d.Partitions {
		size := "-"
		if p.Size != nil {
			size = bytesize.Format(*p.Size)
		}
		var pending, due any = "-", "-"
		if p.Delayed != nil {
			if pending = p.Delayed.Pending; p.Delayed.NextDue != nil {
				due = p.Delayed.NextDue.Format(time.RFC3339)
			}
		}
		row := []any{p.Partition.Partition, leaderText(p.Partition), p.Replicas, p.ISR, p.Start, p.End, size, p.text,
			pending, due}
		t.Add(row[:len(columns)]...)
	}
	return t.Write(w)
}

func leaderText(p admin.Partition) any {
	if p.Leaderless() {
		return "none"
	}
	return p.Leader
}
