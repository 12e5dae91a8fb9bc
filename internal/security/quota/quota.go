// Package quota decides which client quota applies to a client, and how long a client that exceeds it has to wait.
//
// Operators set quotas on entities: a user, a client id, a user together with a client id, or an IP address. Each name
// may also be "the default", which applies to every name that has no quota of its own. Resolve finds the quotas of a
// client in Kafka's order of precedence (KIP-55), and a Ledger keeps track of what clients have used.
//
// The package stores no quotas and delays no requests. The controller stores quotas in the metadata, and package api
// enforces them. Each node enforces its quotas on its own, as in Kafka.
package quota

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Kind is what a quota limits.
type Kind uint8

const (
	RequestTime Kind = iota // processing time, as a percentage of one processor
	Produce                 // bytes of produce requests per second
	Fetch                   // bytes of fetch responses per second
	Mutations               // partitions created or deleted per second (KIP-599)
	Connections             // new connections per second (KIP-612)
	Kinds                   // the number of kinds
)

var keys = [Kinds]string{"request_percentage", "producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "connection_creation_rate"}

// String returns the name of the kind in Kafka's protocol and tools.
func (k Kind) String() string { return keys[k] }

// ParseKind returns the kind with the given name.
func ParseKind(key string) (Kind, bool) {
	i := slices.Index(keys[:], key)
	return Kind(i), i >= 0
}

// Check returns an error if value is not a valid quota of this kind.
func (k Kind) Check(value float64) error {
	switch {
	case !(value > 0): // also true for NaN
		return fmt.Errorf("%s must be greater than 0 (got %v)", k, value)
	case value > math.MaxInt64, k == Connections && value > math.MaxInt32:
		return fmt.Errorf("%s is too large (got %v)", k, value)
	case k != RequestTime && k != Mutations && value != math.Trunc(value):
		return fmt.Errorf("%s must be a whole number (got %v)", k, value)
	}
	return nil
}

// The entity types in Kafka's protocol.
const (
	User     = "user"
	ClientID = "client-id"
	IP       = "ip"
)

// maxName limits the length of the names in an entity.
const maxName = 300

// Component is one part of an entity.
type Component struct {
	Type string
	Name *string // nil for the default
}

// Entity is what a quota is set on. If it has both a user and a client id, the user is the first component.
type Entity []Component

// NewEntity validates the components of an entity, and returns the entity in its canonical form.
func NewEntity(components []Component) (Entity, error) {
	if len(components) == 0 || len(components) > 2 {
		return nil, errors.New("an entity must be a user, a client id, a user with a client id, or an IP address")
	}
	e := Entity(slices.Clone(components))
	for i, c := range e {
		switch {
		case c.Type != User && c.Type != ClientID && c.Type != IP:
			return nil, fmt.Errorf("unknown entity type %.40q: use user, client-id or ip", c.Type)
		case c.Type == IP && len(e) > 1:
			return nil, errors.New("entity type ip cannot be combined with other entity types")
		case i > 0 && c.Type == e[0].Type:
			return nil, fmt.Errorf("the entity contains type %s more than once", c.Type)
		case c.Name == nil:
		case *c.Name == "" || len(*c.Name) > maxName:
			return nil, fmt.Errorf("a %s name must be 1 to %d bytes long", c.Type, maxName)
		case c.Type == IP:
			address, err := netip.ParseAddr(*c.Name)
			if err != nil {
				return nil, fmt.Errorf("%.60q is not an IP address", *c.Name)
			}
			e[i].Name = new(address.Unmap().WithZone("").String())
		}
	}
	if e[0].Type == ClientID {
		slices.Reverse(e)
	}
	return e, nil
}

// Allows reports whether a quota of the given kind can be set on the entity.
func (e Entity) Allows(k Kind) bool { return (e[0].Type == IP) == (k == Connections) }

// String returns the name under which the entity is stored, such as "user=alice,client-id". A type without a name
// stands for the default. Names are percent-encoded.
func (e Entity) String() string {
	parts := make([]string, len(e))
	for i, c := range e {
		if parts[i] = c.Type; c.Name != nil {
			parts[i] += "=" + url.QueryEscape(*c.Name)
		}
	}
	return strings.Join(parts, ",")
}

// ParseEntity is the inverse of Entity.String.
func ParseEntity(text string) Entity {
	var e Entity
	for part := range strings.SplitSeq(text, ",") {
		kind, escaped, named := strings.Cut(part, "=")
		c := Component{Type: kind}
		if name, err := url.QueryUnescape(escaped); named && err == nil {
			c.Name = &name
		}
		e = append(e, c)
	}
	return e
}

// Quota is the quota of one kind that applies to a client. The zero value means that there is no limit.
type Quota struct {
	Rate    float64
	Kind    Kind
	account [16]byte // identifies the set of clients that share this quota; see the function account
}

// Quotas contains a client's quota of each kind.
type Quotas [Kinds]Quota

// Store returns the quotas that are set on an entity, as pairs of a kind's name and a decimal number.
type Store func(entity string) iter.Seq2[string, string]

// Resolve returns the quotas of a client. For each kind, the most specific entity that has such a quota applies.
//
// This entity also determines which clients share the quota. A quota on a user is shared by all connections of that
// user. A quota on the default user gives each user a separate quota of that size.
func Resolve(store Store, user, clientID string) (quotas Quotas) {
	users := []Entity{{{User, &user}}, {{User, nil}}, nil}
	clients := []Entity{{{ClientID, &clientID}}, {{ClientID, nil}}, nil}
	for _, u := range users {
		for _, c := range clients {
			quotas.add(store, slices.Concat(u, c), user, clientID)
		}
	}
	return quotas
}

// ResolveAddress returns the connection quota of an IP address.
func ResolveAddress(store Store, address string) Quota {
	var quotas Quotas
	quotas.add(store, Entity{{IP, &address}}, address, "")
	quotas.add(store, Entity{{IP, nil}}, address, "")
	return quotas[Connections]
}

// add copies the quotas that are set on an entity, but only for the kinds that have no quota yet. name is the client's
// user name or IP address.
func (quotas *Quotas) add(store Store, e Entity, name, clientID string) {
	if len(e) == 0 || slices.ContainsFunc(e, func(c Component) bool { return c.Name != nil && len(*c.Name) > maxName }) {
		return
	}
	for key, value := range store(e.String()) {
		kind, known := ParseKind(key)
		rate, err := strconv.ParseFloat(value, 64)
		if known && err == nil && quotas[kind].Rate == 0 {
			quotas[kind] = Quota{rate, kind, account(kind, e, name, clientID)}
		}
	}
}

// account returns the key under which a client's usage is tracked. Clients with the same key share a quota. The key is
// a hash so that it has a fixed size: clients choose their own ids, and an id can be 32 KiB long.
func account(kind Kind, e Entity, name, clientID string) [16]byte {
	text := []byte{byte(kind)}
	for _, c := range e {
		part := name
		if c.Type == ClientID {
			part = clientID
		}
		text = append(binary.AppendUvarint(append(text, c.Type...), uint64(len(part))), part...)
	}
	sum := sha256.Sum256(text)
	return [16]byte(sum[:])
}
