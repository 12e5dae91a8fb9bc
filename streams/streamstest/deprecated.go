//lint:file-ignore SA1019 these deprecated names are built on those of package streams

package streamstest

import "github.com/gregorhq/gregor/streams"

// Deprecated: Use [PanicOnFailure].
var Panicking = PanicOnFailure

// Deprecated: Use [NewDriver].
func New(t T, topology *streams.Topology, c streams.TaskConfig) *Driver {
	t.Helper()
	return NewDriver(t, topology, func(o *options) {
		o.config = streams.Config{ApplicationID: c.AppID, EmitInterval: c.EmitEvery, Errors: c.Errors, StateDir: c.StateDir,
			CacheMaxBytes: c.CacheBytes}
		o.task.Partition, o.task.Partitions = c.Partition, c.Partitions
		if !c.Now.IsZero() {
			o.task.Now = c.Now
		}
	})
}

// Deprecated: Use [NewInput].
func In[K, V any](d *Driver, topic streams.Topic[K, V]) *Input[K, V] {
	d.t.Helper()
	return NewInput(d, topic)
}

// Deprecated: Use [NewOutput].
func Out[K, V any](d *Driver, topic streams.Topic[K, V]) *Output[K, V] {
	return &Output[K, V]{d, topic}
}

// Feed processes a record that is given as bytes. It returns the error that stopped the task.
//
// Deprecated: Use [Input.TrySend], on a topic with serde.Bytes.
func (d *Driver) Feed(m streams.Message) error { return d.raw.Feed(m) }

// Sent returns the records that were written to a topic since the last call, as bytes.
//
// Deprecated: Use [Output.Read], on a topic with serde.Bytes.
func (d *Driver) Sent(topic string) []streams.Message { return d.raw.Sent(topic) }

// Logged returns the records that were written to changelogs since the last call.
//
// Deprecated: Open the store on the driver, and read its rows.
func (d *Driver) Logged() []streams.Message { return d.raw.Logged() }

// Send implements [streams.Output].
//
// Deprecated: Only a [streams.Task] calls it.
func (d *Driver) Send(m streams.Message) { d.raw.Send(m) }

// Log implements [streams.Output].
//
// Deprecated: Only a [streams.Task] calls it.
func (d *Driver) Log(m streams.Message) { d.raw.Log(m) }
