//go:build integration && linux

package costs

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const partitions = 4

// input is a kind of records. Each has its id as its key.
type input struct {
	shape   shape
	format  format
	isTable bool // its topic is compacted
}

func (in input) name(records int) string {
	name := fmt.Sprintf("%s_%d_%d", in.format.name, len(in.shape), records)
	if in.isTable {
		return "table_" + name
	}
	return name
}

func uniqueName(prefix string) string { return fmt.Sprint(prefix, "_", harness.Unique()) }

// topic is one that can get records of an input.
type topic struct {
	input
	name   string
	header []byte // before each value, with its schema's id
}

func (s *site) createTopic(name string, in input) topic {
	policy := "delete"
	if in.isTable {
		policy = "compact"
	}
	s.gregor("topic", "create", name, "-p", strconv.Itoa(partitions), "-c", "cleanup.policy="+policy)
	if in.format.schema == nil {
		return topic{in, name, nil}
	}
	file := filepath.Join(s.node.Cluster.Home, name+in.format.extension)
	s.check(os.WriteFile(file, []byte(in.format.schema(in.shape)), 0o600))
	var registered struct{ ID uint32 }
	s.check(json.Unmarshal(s.gregor("schema", "register", name+"-value", file, "-o", "json"), &registered))
	return topic{in, name, binary.BigEndian.AppendUint32([]byte{0}, registered.ID)}
}

func (s *site) write(client *kgo.Client, t topic, b batch) {
	promise := kgo.AbortingFirstErrPromise(client)
	value := slices.Clone(t.header)
	for id, cells := range s.records(t.shape, b) {
		value = t.format.encode(value[:len(t.header)], t.shape, cells)
		record := &kgo.Record{Topic: t.name, Key: []byte(strconv.Itoa(id)), Value: slices.Clone(value)}
		client.Produce(s.Context(), record, promise.Promise())
	}
	s.check(client.Flush(s.Context()))
	s.check(promise.Err())
}

// filledTopic returns the name of a topic with so many records. Each amount is the id of one of them.
func (s *site) filledTopic(in input, records int) string {
	name := in.name(records)
	if !s.made[name] {
		s.write(s.client(), s.createTopic(name, in), batch{0, records, records})
		s.made[name] = true
	}
	return name
}

// filledFile returns the path of a file that has the values of filledTopic, one on each line.
func (s *site) filledFile(in input, records int) string {
	path := filepath.Join(s.node.Cluster.Home, in.name(records)+"."+in.format.name)
	if s.made[path] {
		return path
	}
	file, err := os.Create(path)
	s.check(err)
	out := bufio.NewWriter(file)
	if in.format.name == asCSV.name {
		fmt.Fprintln(out, in.shape.list(func(c column) string { return c.name }))
	}
	for _, cells := range s.records(in.shape, batch{0, records, records}) {
		line := in.format.encode(out.AvailableBuffer(), in.shape, cells)
		out.Write(append(line, '\n')) // Flush has the error
	}
	s.check(errors.Join(out.Flush(), file.Close()))
	s.made[path] = true
	return path
}

// adding returns a turn that checks how many records the given one has added to a topic. It must not use transactions.
func (s *site) adding(topic string, write turn) turn {
	admin := kadm.NewClient(s.client())
	var want int
	return func(records int) (cost, error) {
		c, err := write(records)
		if err != nil {
			return c, err
		}
		ends, err := admin.ListEndOffsets(s.Context(), topic)
		s.check(errors.Join(err, ends.Error()))
		var got int
		ends.Each(func(end kadm.ListedOffset) { got += int(end.Offset) })
		want += records
		return c, expect(got, want)
	}
}
