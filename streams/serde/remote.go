package serde

import "errors"

// ErrUnavailable is wrapped by the errors of a serde that cannot work for a reason other than the record, such as a
// schema registry that refuses its login. Package streams never passes these errors to a handler for bad records.
var ErrUnavailable = errors.New("serde is unavailable")

// Remote is a serde that depends on a service, such as a schema registry. Encode and Decode wait while the service is
// down. The bytes of a value can depend on the schema that its writer used.
type Remote[T any] interface {
	Serde[T]
	// ForTopic returns the serde for writing the keys or values of an output topic.
	ForTopic(topic string, isKey bool) Serde[T]
	// Ready reports whether Decode(b) would return without waiting. If not, it fetches what is missing in the
	// background.
	Ready(b []byte) bool
}

// Registered is a [Remote] serde that writes the id of its schema. An application records the ids in its stores, and
// refuses to start if the registry has lost or changed them.
type Registered interface {
	// SchemaID returns the id that Encode writes, and registers the schema if necessary. 0 stands for no id.
	SchemaID() (int, error)
	// KnowsSchema reports whether the registry has a schema with this id that Decode can use.
	KnowsSchema(id int) (bool, error)
}

// ForTopic calls the method of a [Remote] serde, and returns any other serde unchanged.
func ForTopic[T any](s Serde[T], topic string, isKey bool) Serde[T] {
	if remote, ok := s.(Remote[T]); ok {
		return remote.ForTopic(topic, isKey)
	}
	return s
}

// nullableRemote is the result of Nullable for a Remote serde.
type nullableRemote[T any] struct {
	nullable[T]
	remote Remote[T]
}

func (n nullableRemote[T]) Ready(b []byte) bool { return n.remote.Ready(b) }

func (n nullableRemote[T]) ForTopic(topic string, isKey bool) Serde[*T] {
	return Nullable(n.remote.ForTopic(topic, isKey))
}

func (n nullableRemote[T]) SchemaID() (int, error) {
	if registered, ok := n.remote.(Registered); ok {
		return registered.SchemaID()
	}
	return 0, nil
}

func (n nullableRemote[T]) KnowsSchema(id int) (bool, error) {
	if registered, ok := n.remote.(Registered); ok {
		return registered.KnowsSchema(id)
	}
	return true, nil
}
