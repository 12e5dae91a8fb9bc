package streams

import (
	"bytes"
	"reflect"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// JoinTablesOnForeignKey joins each row of the left table with the row of the right table whose key is foreign(k, v)
// (KTable.join with a foreign key extractor, KIP-213). The result is updated when either side changes. A row for which
// foreign returns ok = false has no result.
//
// The two rows may be in different tasks. The left row's task therefore subscribes to the right row through an internal
// topic, and receives the responses through a second internal topic.
func JoinTablesOnForeignKey[K, V, FK, FV, R any](left *Table[K, V], right *Table[FK, FV], foreign func(k K, v V) (fk FK, ok bool), f func(k K, v V, fv FV) R, opts ...Option) *Table[K, R] {
	return joinForeign(left, right, foreign, false, func(k K, v V, fv opt[FV]) R { return f(k, v, fv.v) }, opts)
}

// LeftJoinTablesOnForeignKey is like [JoinTablesOnForeignKey], but produces a result for every row of the left table
// (KTable.leftJoin). fv is nil if there is no matching row.
func LeftJoinTablesOnForeignKey[K, V, FK, FV, R any](left *Table[K, V], right *Table[FK, FV], foreign func(k K, v V) (fk FK, ok bool), f func(k K, v V, fv *FV) R, opts ...Option) *Table[K, R] {
	return joinForeign(left, right, foreign, true, func(k K, v V, fv opt[FV]) R { return f(k, v, fv.pointer()) }, opts)
}

const foreignPrefix = "KTABLE-FK-JOIN-"

// foreignJoin holds the state shared by the nodes of a foreign-key join. These methods add the nodes, listed in
// processing order:
//
//   - addSubscribe: when a left row changes, its task subscribes to the right row that the left row refers to.
//   - addReceive: the right row's task stores the subscription.
//   - addLookUp: the right row's task responds with the current row.
//   - addRespondToAll: when a right row changes, its task sends the new row to all subscribers.
//   - addResolve: the left row's task joins the response with the left row.
type foreignJoin[K, V, FK, FV, R any] struct {
	left        *Table[K, V]
	right       *Table[FK, FV]
	foreign     func(K, V) opt[FK]
	optional    bool // left join
	join        func(K, V, opt[FV]) R
	keys        serde.Serde[K]
	values      serde.Serde[V]
	foreignKeys serde.Serde[FK]
	foreigns    serde.Serde[FV]
	store       string
}

// foreignResponse holds a response to a subscription, together with the partition of the left row that subscribed.
type foreignResponse struct {
	response  layout.Response
	partition int32
}

func joinForeign[K, V, FK, FV, R any](left *Table[K, V], right *Table[FK, FV], foreign func(K, V) (FK, bool), optional bool, join func(K, V, opt[FV]) R, opts []Option) *Table[K, R] {
	b, o := left.b, optionsOf(opts)
	nullKeys := nullsOf[FK]()
	j := &foreignJoin[K, V, FK, FV, R]{left: left, right: right, optional: optional, join: join,
		keys: requireSerde(b, left.keys, "the foreign-key join"), values: requireSerde(b, left.values, "the foreign-key join"),
		foreignKeys: requireSerde(b, right.keys, "the foreign-key join"), foreigns: requireSerde(b, right.values, "the foreign-key join"),
		foreign: func(k K, v V) opt[FK] {
			fk, ok := foreign(k, v)
			if !ok {
				return opt[FK]{}
			}
			return nullKeys.some(fk)
		}}
	right.impl.sendOldValues(true)
	left.impl.sendOldValues(true)

	registration := b.nodeNameWithSuffix(o.name, "-subscription-registration", foreignPrefix+"SUBSCRIPTION-REGISTRATION-")
	topic := registration + "-topic"
	subscribeName := b.nodeNameWithSuffix(o.name, "-subscription-registration-processor", foreignPrefix+"SUBSCRIPTION-REGISTRATION-")
	sink := b.nodeNameWithSuffix(o.name, "-subscription-registration-sink", "KTABLE-SINK-")
	source := b.nodeNameWithSuffix(o.name, "-subscription-registration-source", "KTABLE-SOURCE-")
	subscribe := j.addSubscribe(b, subscribeName)
	arrived := j.pipeSubscriptions(b, subscribe, sink, source, topic)
	b.requireCopartitioning(right.node, arrived)

	j.store = b.nodeNameWithSuffix(o.name, "-subscription-store", foreignPrefix+"SUBSCRIPTION-STATE-STORE-")
	addSubscriptionStore(b, j.store, formatOf("subscription store", j.foreignKeys, j.keys))
	receive := j.addReceive(b, b.nodeNameWithSuffix(o.name, "-subscription-receive", foreignPrefix+"SUBSCRIPTION-PROCESSOR-"), arrived)
	lookUp := j.addLookUp(b, b.nodeNameWithSuffix(o.name, "-subscription-join-foreign", foreignPrefix+"SUBSCRIPTION-PROCESSOR-"), receive)
	changed := j.addRespondToAll(b, b.nodeNameWithSuffix(o.name, "-foreign-join-subscription", foreignPrefix+"SUBSCRIPTION-PROCESSOR-"))

	responses := b.nodeNameWithSuffix(o.name, "-subscription-response", foreignPrefix+"SUBSCRIPTION-RESPONSE-") + "-topic"
	sink = b.nodeNameWithSuffix(o.name, "-subscription-response-sink", "KTABLE-SINK-")
	source = b.nodeNameWithSuffix(o.name, "-subscription-response-source", "KTABLE-SOURCE-")
	answered := j.pipeResponses(b, []*node{lookUp, changed}, sink, source, responses)
	answered.placedLike = left.node
	b.requireCopartitioning(left.node, answered)
	resolve := j.addResolve(b, b.nodeNameWithSuffix(o.name, "-subscription-response-resolver", foreignPrefix+"SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-"), answered)
	return foreignResult[K, R](b, o, resolve, left.keys)
}

// foreignResult returns the result table.
func foreignResult[K, R any](b *Builder, o options, resolve *node, keys serde.Serde[K]) *Table[K, R] {
	handle, _ := storeOption[K, R](b, o)
	if handle.keys == nil {
		handle.keys = keys
	}
	name := b.nodeNameWithSuffix(o.name, "-result", foreignPrefix+"OUTPUT-")
	t := &sourceTable[K, R]{handle: handle, name: handle.name}
	if t.name == "" {
		t.name = b.nextStoreName(foreignPrefix + "OUTPUT-")
	}
	t.addTo(b, name, resolve)
	return &Table[K, R]{b, t.node, handle.keys, handle.values, t}
}

// addSubscribe adds the node that turns changes to left rows into subscriptions.
func (j *foreignJoin[K, V, FK, FV, R]) addSubscribe(b *Builder, name string) *node {
	history := j.left.impl.versioned()
	return addNode(b, name, []*node{j.left.node}, nil, func(t *streamTask, out *forwarder[FK, layout.Subscription]) func(*update[K, V]) {
		return func(r *update[K, V]) {
			c := r.value.v
			if history && !c.latest {
				t.drop()
				return
			}
			var was, now opt[FK]
			if c.old.ok {
				was = j.foreign(r.key.v, c.old.v)
			}
			if c.new.ok {
				now = j.foreign(r.key.v, c.new.v)
			}
			send := func(fk opt[FK], i layout.Instruction) {
				s := layout.Subscription{Instruction: i, Primary: encoded(j.keys, r.key.v), Partition: t.config.Partition}
				if c.new.ok {
					s.Hash = layout.HashOf(encoded(j.values, c.new.v))
				}
				out.send(rec[FK, layout.Subscription]{fk, opt[layout.Subscription]{s, true}, r.time, r.headers})
			}
			if j.optional {
				j.subscribeLeft(c, was, now, send)
			} else {
				j.subscribeInner(t, c, was, now, send)
			}
		}
	})
}

// subscribeLeft sends the subscriptions for a change to a left row in a left join. It always asks for a response,
// because every left row has a result. The arguments "was" and "now" are the row's old and new foreign keys.
func (j *foreignJoin[K, V, FK, FV, R]) subscribeLeft(c change[V], was, now opt[FK], send func(opt[FK], layout.Instruction)) {
	if !c.old.ok && !c.new.ok {
		return
	}
	if was.ok && !sameKey(j.foreignKeys, was, now) {
		send(was, layout.DeleteNoPropagate)
	}
	send(now, layout.PropagateAlways)
}

// subscribeInner is like subscribeLeft for an inner join. It asks for a response only if the result may change.
func (j *foreignJoin[K, V, FK, FV, R]) subscribeInner(t *streamTask, c change[V], was, now opt[FK], send func(opt[FK], layout.Instruction)) {
	switch {
	case !now.ok:
		if c.new.ok {
			t.drop()
		}
		if was.ok {
			send(was, layout.DeleteAndPropagate)
		}
	case was.ok && !sameKey(j.foreignKeys, was, now):
		send(was, layout.DeleteNoPropagate)
		send(now, layout.PropagateAlways) // a response without a row deletes the old result
	default:
		send(now, layout.PropagateIfPresent)
	}
}

// pipeSubscriptions adds the internal topic through which subscriptions reach the tasks that own the right rows.
func (j *foreignJoin[K, V, FK, FV, R]) pipeSubscriptions(b *Builder, from *node, sink, source, topic string) *node {
	values := serde.New(nil, layout.ParseSubscription)
	t := Topic[FK, layout.Subscription]{name: topic, keys: j.foreignKeys, values: values}
	return addInternalTopic(b, []*node{from}, sink, source, t, 0, func(r *rec[FK, layout.Subscription]) (key, value []byte, partition int32) {
		return encode(j.foreignKeys, r.key), r.value.v.Append(nil), -1
	})
}

// subscriptionStore tracks which left rows subscribe to each right row.
type subscriptionStore struct {
	rows store.KeyValue // layout.CombinedKey -> layout.Subscription
	log  changelog
}

func addSubscriptionStore(b *Builder, name string, format stateFormat) {
	n := &storeNode{name: name, format: format, logged: true, backend: b.backend, stateType: reflect.TypeFor[*subscriptionStore]()}
	n.open = func(t *streamTask) any {
		s := &subscriptionStore{rows: t.openKeyValue(n)}
		s.log = t.changelogOf(n, func(m engine.Message) error {
			s.rows.Put(m.Key, m.Value)
			return nil
		}, rewriteBytes(s.rows))
		return s
	}
	b.addStore(n)
}

func (s *subscriptionStore) put(key, value []byte, at int64) {
	s.log.admit(key, value, at)
	s.rows.Put(key, value)
	s.log.write(key, value, at)
}

// addReceive adds the node that stores subscriptions.
func (j *foreignJoin[K, V, FK, FV, R]) addReceive(b *Builder, name string, from *node) *node {
	return addNode(b, name, []*node{from}, []string{j.store}, func(t *streamTask, out *forwarder[FK, layout.Subscription]) func(*rec[FK, layout.Subscription]) {
		state := stateOf[*subscriptionStore](t, j.store)
		return func(r *rec[FK, layout.Subscription]) {
			s := r.value.v
			switch {
			case !r.key.ok && s.Instruction != layout.PropagateAlways:
				t.drop()
				return
			case !r.key.ok: // nothing to subscribe to, but the left side expects a response
			case s.Instruction == layout.DeleteAndPropagate, s.Instruction == layout.DeleteNoPropagate:
				state.put(layout.CombinedKey(encoded(j.foreignKeys, r.key.v), s.Primary), nil, r.time)
			default:
				state.put(layout.CombinedKey(encoded(j.foreignKeys, r.key.v), s.Primary), s.Append(nil), r.time)
			}
			out.forward(r)
		}
	})
}

// addLookUp adds the node that responds to a subscription with the right row.
func (j *foreignJoin[K, V, FK, FV, R]) addLookUp(b *Builder, name string, from *node) *node {
	rows := j.right.impl.getterSupplier()
	return addNode(b, name, []*node{from}, rows.stores, func(t *streamTask, out *forwarder[K, foreignResponse]) func(*rec[FK, layout.Subscription]) {
		foreigns := rows.open(t)
		return func(r *rec[FK, layout.Subscription]) {
			s := r.value.v
			var row timestamped[FV]
			if r.key.ok {
				row = foreigns.get(r.key.v)
			}
			subscribes := s.Instruction == layout.PropagateIfPresent || s.Instruction == layout.PropagateAlways
			if subscribes && r.key.ok && !row.ok {
				t.countMiss(name)
			}
			time := r.time
			if row.ok {
				time = max(time, row.time)
			}
			a := foreignResponse{layout.Response{Hash: s.Hash}, s.Partition}
			switch s.Instruction {
			case layout.DeleteNoPropagate:
				return
			case layout.PropagateIfPresent:
				if !row.ok {
					return
				}
				a.response.Value = encode(j.foreigns, row.opt)
			case layout.PropagateAlways:
				a.response.Value = encode(j.foreigns, row.opt)
			}
			j.respond(out, s.Primary, a, time, r.headers)
		}
	})
}

func (j *foreignJoin[K, V, FK, FV, R]) respond(out *forwarder[K, foreignResponse], primary []byte, a foreignResponse, time int64, headers []Header) {
	out.send(rec[K, foreignResponse]{decode(j.keys, nullsOf[K](), primary), opt[foreignResponse]{a, true}, time, headers})
}

// addRespondToAll adds the node that sends a changed right row to all subscribers.
func (j *foreignJoin[K, V, FK, FV, R]) addRespondToAll(b *Builder, name string) *node {
	history := j.right.impl.versioned()
	return addNode(b, name, []*node{j.right.node}, []string{j.store}, func(t *streamTask, out *forwarder[K, foreignResponse]) func(*update[FK, FV]) {
		state := stateOf[*subscriptionStore](t, j.store)
		return func(r *update[FK, FV]) {
			if !r.key.ok || history && !r.value.v.latest {
				t.drop()
				return
			}
			prefix := layout.CombinedPrefix(encoded(j.foreignKeys, r.key.v))
			value := encode(j.foreigns, r.value.v.new)
			for key, row := range state.rows.Range(prefix, nil, false) {
				if !bytes.HasPrefix(key, prefix) {
					return
				}
				s, err := layout.ParseSubscription(row)
				must(err)
				j.respond(out, s.Primary, foreignResponse{layout.Response{Hash: s.Hash, Value: value}, s.Partition}, r.time, r.headers)
			}
		}
	})
}

// pipeResponses adds the internal topic through which responses reach the tasks that own the left rows.
func (j *foreignJoin[K, V, FK, FV, R]) pipeResponses(b *Builder, from []*node, sink, source, topic string) *node {
	values := serde.New(nil, func(b []byte) (a foreignResponse, err error) {
		a.response, err = layout.ParseResponse(b)
		return a, err
	})
	t := Topic[K, foreignResponse]{name: topic, keys: j.keys, values: values}
	return addInternalTopic(b, from, sink, source, t, 0, func(r *rec[K, foreignResponse]) (key, value []byte, partition int32) {
		return encode(j.keys, r.key), r.value.v.response.Append(nil), r.value.v.partition
	})
}

// addResolve adds the node that joins responses with left rows. It ignores a response if the left row has changed since
// the subscription was sent, because another response will follow.
func (j *foreignJoin[K, V, FK, FV, R]) addResolve(b *Builder, name string, from *node) *node {
	rows := j.left.impl.getterSupplier()
	return addNode(b, name, []*node{from}, rows.stores, func(t *streamTask, out *forwarder[K, R]) func(*rec[K, foreignResponse]) {
		lefts := rows.open(t)
		foreigns, results := nullsOf[FV](), nullsOf[R]()
		return func(r *rec[K, foreignResponse]) {
			row := lefts.get(r.key.v)
			var hash layout.Hash
			if row.ok {
				hash = layout.HashOf(encoded(j.values, row.v))
			}
			a := r.value.v.response
			if hash != a.Hash {
				return
			}
			var result opt[R]
			if row.ok && (a.Value != nil || j.optional) {
				result = results.some(j.join(r.key.v, row.v, decode(j.foreigns, foreigns, a.Value)))
			}
			out.send(withValue(r, result))
		}
	})
}
