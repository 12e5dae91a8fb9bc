package console

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/loss"
)

func (c *call) produce(n *NewRecord) (result Produced, err error) {
	name := c.r.PathValue("topic")
	if httpapi.IsConditional(c.r) {
		return result, invalid("", httpapi.NoConditions)
	}
	var numbers []int32
	if n.Partition != nil {
		numbers = []int32{*n.Partition}
	}
	if err = c.need(auth.Write, auth.Topic, name); err == nil {
		err = c.enter(c.calls, nil)
	}
	if err != nil {
		return result, err
	}
	topic, _, err := c.choosePartitions(name, numbers)
	if err != nil {
		return result, err
	}
	r, fits, err := c.newRecord(name, n)
	if err != nil {
		return result, err
	}
	result = Produced{Change: c.change(produceCommand(r), "One record is written to %s.", name), Fits: fits,
		Partition: n.Partition}
	if r.Value == nil {
		result.warn("A record without a value deletes its key from a compacted topic.")
	}
	if !c.dryRun {
		c.readLimit(name)
		err = admin.New(c.kafka, timeout).ExplainRefusal(c.ctx, c.kafka.ProduceSync(c.ctx, kit.StampForTimeout(r)).FirstErr(), name)
		if result.Partition, result.Offset = &r.Partition, &r.Offset; err == nil {
			c.checkArrival(topic, r, &result)
		}
	} else if r.Key != nil && n.Partition == nil {
		result.Partition = new(int32(kgo.StickyKeyPartitioner(nil).ForTopic(name).Partition(r, len(topic.Partitions))))
	}
	return result, err
}

// checkArrival finds out whether schema validation has made a dead letter of a record. The broker reports success for such a
// record, and leaves its offset empty. The user needs no right to read for this, and learns nothing about other records.
func (c *call) checkArrival(topic admin.Topic, r *kgo.Record, result *Produced) {
	client, err := c.Monitor.Client()
	if err != nil {
		return // the node is stopping
	}
	if rules := admin.New(client, timeout).RecordRules(c.ctx, topic.Name); !rules.Diverts {
		return
	}
	source := browse.NewSource(client, topic, timeout)
	source.Gap = func(e follow.Event) error { return e }
	isEmpty := true
	err = source.Scan(c.ctx, r.Partition, r.Offset, r.Offset+1, func(*browse.Record) error {
		isEmpty = false
		return nil
	})
	if result.Diverted = isEmpty && err == nil; err != nil {
		result.warn("Schema validation may have made a dead letter of the record: %v.", err)
	}
}

// readLimit lets the request's client write batches that are as large as a topic allows, if the user may read its configs.
func (c *call) readLimit(topic string) {
	c.limits.Set(topic, admin.New(c.kafka, timeout).RecordRules(c.ctx, topic).MaxBytes)
}

func (c *call) newRecord(topic string, n *NewRecord) (r *kgo.Record, fits string, err error) {
	r = &kgo.Record{Topic: topic, Partition: *cmp.Or(n.Partition, new(int32(-1)))}
	if r.Key, _, err = c.encode(topic, "key", n.Key); err != nil {
		return nil, "", err
	} else if r.Value, fits, err = c.encode(topic, "value", n.Value); err != nil {
		return nil, "", err
	}
	for _, h := range n.Headers {
		header := kgo.RecordHeader{Key: h.Key}
		if h.Value != nil && !h.Base64 {
			header.Value = append([]byte{}, *h.Value...)
		} else if h.Value != nil {
			if header.Value, err = base64.StdEncoding.AppendDecode([]byte{}, []byte(*h.Value)); err != nil {
				return nil, "", invalid("headers", "the header %q is not base64: %v", h.Key, err)
			}
		}
		r.Headers = append(r.Headers, header)
	}
	return r, fits, nil
}

// produceCommand returns the command that writes a record. The command includes the record if it is short and simple.
func produceCommand(r *kgo.Record) string {
	arguments := []string{"produce", r.Topic}
	if len(r.Key)+len(r.Value) > 200 || len(r.Value) == 0 || r.Value[0] == '-' || len(r.Headers) > 0 ||
		!isText(r.Key) || !isText(r.Value) || bytes.ContainsAny(r.Value, "\r\n") {
		return diagnose.Command(append(arguments, "--json")...) + " < record.json"
	} else if r.Key != nil {
		arguments = append(arguments, "-k", string(r.Key))
	}
	if r.Partition >= 0 {
		arguments = append(arguments, "-p", fmt.Sprint(r.Partition))
	}
	return diagnose.Command(append(arguments, string(r.Value))...)
}

func (c *call) deleteRecords() (Change, error) {
	name := c.r.PathValue("topic")
	before, err := pastPosition("before", c.parameter("before"))
	numbers, err2 := c.partitionParameter()
	if err = cmp.Or(err, err2, c.need(auth.Delete, auth.Topic, name)); err != nil {
		return Change{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	_, partitions, err := c.choosePartitions(name, numbers)
	if err != nil {
		return Change{}, err
	}
	if err := browse.CheckTrimUnit(c.ctx, brokers, partitions, c.parameter("before")); err != nil {
		return Change{}, invalid("before", "%v", err)
	}
	plan, err := brokers.PlanTrim(c.ctx, partitions, before)
	if err != nil {
		return Change{}, err
	}
	total, target := diagnose.Amount{}, name
	for _, t := range plan {
		total = total.Add(t.Records)
	}
	if numbers != nil {
		target += ":" + c.parameter("partition")
	}
	amount := total.Records()
	return c.destroy(c.change(diagnose.Command("topic", "trim", target, "--before", c.parameter("before")),
		"%s of %s %s deleted.", strings.ToUpper(amount[:1])+amount[1:], name, diagnose.Verb(total.N, "is", "are")),
		func(s loss.Surveyor) loss.Report { return s.Trim(c.ctx, plan, false) },
		func(brokers *admin.Client) error {
			done, err := brokers.Trim(c.ctx, plan)
			if i := slices.IndexFunc(done, func(t admin.Trim) bool { return t.Error != "" }); i >= 0 {
				return conflict("refused", "", "delete records in partition %d: %s", done[i].Partition, done[i].Error)
			}
			return err
		}, nil)
}
