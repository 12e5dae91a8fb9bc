// Command monitoring watches machines. It summarizes their readings every two seconds, even though some arrive late,
// and raises an alarm if a machine is hot (its CPU usage is high) or silent (it has stopped sending).
//
//	go run ./examples/monitoring
package main

import (
	"context"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// A Reading is a measurement from a machine. The record key is the machine name.
type Reading struct {
	CPU  float64 `json:"cpu"`   // in percent
	AtMs int64   `json:"at_ms"` // time of the measurement, which can be long before it arrives
}

// A Summary summarizes one machine's readings in a window.
type Summary struct {
	Readings int     `json:"readings"`
	Sum      float64 `json:"sum"`
	Highest  float64 `json:"highest"`
}

// Mean returns the mean of the readings.
func (s Summary) Mean() float64 { return s.Sum / float64(max(s.Readings, 1)) }

// An Alarm reports a problem with a machine.
type Alarm struct {
	Machine string `json:"machine"`
	What    string `json:"what"`
}

const (
	window  = 2 * time.Second
	grace   = 2 * time.Second // how long after its end a window accepts late readings
	hot     = 90.0
	silence = 3 * time.Second
)

var (
	readings  = streams.NewTopic("readings", serde.String, serde.JSON[Reading]()).WithTimestampExtractor(readingTime)
	summaries = streams.NewTopic("summaries", streams.TimeWindowedSerde(serde.String, window), serde.JSON[Summary]())
	alarms    = streams.NewTopic("alarms", serde.String, serde.JSON[Alarm]())

	perWindow = streams.NewWindowStore("per-window", serde.String, serde.JSON[Summary]())
	lastSeen  = streams.NewKVStore("last-seen", serde.String, serde.Int64)

	topics = []demo.Topic{{Name: "readings", Partitions: 2}, {Name: "summaries", Partitions: 2}, {Name: "alarms", Partitions: 2}}
)

// readingTime returns the time of the measurement, not of its arrival.
func readingTime(r streams.Record[string, Reading], _ time.Time) (time.Time, error) {
	return time.UnixMilli(r.Value.AtMs), nil
}

// topology summarizes the readings per machine and window. A summary is emitted once, when the window and its grace
// period have ended.
func topology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	in := streams.StreamFrom(b, readings)
	perMachine := in.GroupByKey().WindowedBy(streams.Tumbling(window).WithGrace(grace)).EmitOnWindowClose()
	closed := streams.AggregateByWindow(perMachine,
		func() Summary { return Summary{} },
		func(_ string, r Reading, agg Summary) Summary {
			return Summary{agg.Readings + 1, agg.Sum + r.CPU, max(agg.Highest, r.CPU)}
		}, perWindow).ToStream()
	closed.To(summaries)

	tooHot := streams.Map(closed.Filter(func(_ streams.Windowed[string], s Summary) bool { return s.Mean() > hot }),
		func(w streams.Windowed[string], s Summary) (string, Alarm) {
			return w.Key, Alarm{w.Key, fmt.Sprintf("is hot: %.0f %% on average in the window %s", s.Mean(), w.Start.Format(time.TimeOnly))}
		})
	silent := streams.Process(in, func() streams.Processor[string, Reading, string, Alarm] { return &watchdog{} }, streams.WithStores(lastSeen))
	tooHot.Merge(silent).To(alarms)
	return b.Build()
}

// watchdog checks every half second of wall-clock time for machines that have stopped sending. Stream time would not
// work, because it does not advance without records.
type watchdog struct {
	c        *streams.ProcessorContext[string, Alarm]
	lastSeen *streams.KVState[string, int64]
}

// Init opens the store that holds the time of each machine's last reading, and schedules the checks.
func (w *watchdog) Init(c *streams.ProcessorContext[string, Alarm]) error {
	w.c, w.lastSeen = c, lastSeen.Open(c)
	c.Schedule(500*time.Millisecond, streams.WallClockTime, w.check)
	return nil
}

func (w *watchdog) check(now time.Time) error {
	for machine, at := range w.lastSeen.All() {
		if now.UnixMilli()-at < silence.Milliseconds() {
			continue
		}
		w.lastSeen.Delete(machine) // raise the alarm only once
		alarm := Alarm{machine, fmt.Sprintf("has been silent since %s", time.UnixMilli(at).Format(time.TimeOnly))}
		if err := w.c.Forward(streams.Record[string, Alarm]{Key: machine, Value: alarm, Timestamp: now}); err != nil {
			return err
		}
	}
	return nil
}

// Process stores the time at which the machine's reading arrived.
func (w *watchdog) Process(r streams.Record[string, Reading]) error {
	w.lastSeen.Put(r.Key, w.c.WallClockTime().UnixMilli())
	return nil
}

func main() {
	demo.Main("monitoring generates machine readings, some of them late, and prints summaries and alarms.", topics, run)
}

func run(ctx context.Context, s *demo.Demo) error {
	t, err := topology()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(t, streams.Config{ApplicationID: "monitoring", Brokers: s.Brokers})
	if err != nil {
		return err
	}
	p := &generator{s: s, began: time.Now(), rows: map[int64]Summary{}}
	defer p.report()
	return s.RunAll(ctx, app.Run, p.sendReadings, p.showSummaries, p.showAlarms)
}
