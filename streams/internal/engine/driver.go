package engine

import (
	"slices"
	"time"
)

// A Driver runs a task without a broker. If the task writes to one of its own source topics, such as a repartition
// topic, the driver passes the records back to the task. Each topic has one partition.
type Driver struct {
	Task
	now     time.Time
	queues  map[string][]Message
	order   []string // keys of queues, in the order in which they received their first record
	offsets map[string]int64
	outputs map[string][]Message
	logs    []Message
}

// NewDriver starts a task; see [NewTask] for the arguments.
func NewDriver(topology, config any, o Options) (*Driver, error) {
	d := &Driver{now: o.Now, queues: map[string][]Message{}, offsets: map[string]int64{}, outputs: map[string][]Message{}}
	task, err := NewTask(topology, config, o, d)
	if err != nil {
		return nil, err
	}
	d.Task = task
	return d, nil
}

// Send implements Output.
func (d *Driver) Send(m Message) {
	d.outputs[m.Topic] = append(d.outputs[m.Topic], m)
	if d.Task != nil && d.Reads(m.Topic) {
		d.enqueue(m)
	}
}

// Log implements Output.
func (d *Driver) Log(m Message) { d.logs = append(d.logs, m) }

func (d *Driver) enqueue(m Message) {
	m.Partition, m.Offset = 0, d.offsets[m.Topic]
	d.offsets[m.Topic]++
	if !slices.Contains(d.order, m.Topic) {
		d.order = append(d.order, m.Topic)
	}
	d.queues[m.Topic] = append(d.queues[m.Topic], m)
}

// Feed processes a record, and all records that the task sends to itself as a result. It returns the error that stopped
// the task.
func (d *Driver) Feed(m Message) error {
	d.enqueue(m)
	return d.drain()
}

func (d *Driver) drain() error {
	for {
		topic, ok := d.next()
		if ok {
			m := d.queues[topic][0]
			d.queues[topic] = d.queues[topic][1:]
			if err := d.Process(m); err != nil {
				return err
			}
		} else if moved, err := MoveNextClock(d.Task); !moved {
			return err
		}
		if err := d.Flush(); err != nil {
			return err
		}
	}
}

// next returns the topic whose first record has the lowest timestamp.
func (d *Driver) next() (topic string, ok bool) {
	for _, t := range d.order {
		if q := d.queues[t]; len(q) > 0 && (!ok || q[0].Timestamp < d.queues[topic][0].Timestamp) {
			topic, ok = t, true
		}
	}
	return topic, ok
}

// Advance moves the wall clock forward and runs the punctuations that are due by then.
func (d *Driver) Advance(by time.Duration) error {
	d.now = d.now.Add(by)
	if err := d.Tick(d.now); err != nil {
		return err
	}
	if err := d.Flush(); err != nil {
		return err
	}
	return d.drain()
}

// Sent returns the records that the task has sent to a topic since the last call.
func (d *Driver) Sent(topic string) []Message {
	m := d.outputs[topic]
	delete(d.outputs, topic)
	return m
}

// Logged returns the records that the task has written to changelogs since the last call.
func (d *Driver) Logged() []Message {
	m := d.logs
	d.logs = nil
	return m
}
