package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Quota is one client quota. User, ClientID and IP identify the entity that the quota applies to. Each of them is nil
// if it is not part of the entity, and "" if it stands for the default entity.
type Quota struct {
	User     *string `json:"user"`
	ClientID *string `json:"client_id"`
	IP       *string `json:"ip"`
	Key      string  `json:"quota"` // such as producer_byte_rate
	Value    float64 `json:"value"`
}

// names returns the quota's name fields by entity type.
func (q *Quota) names() map[string]**string {
	return map[string]**string{quota.User: &q.User, quota.ClientID: &q.ClientID, quota.IP: &q.IP}
}

// QuotaNames contains the user-facing name of each kind of quota.
var QuotaNames = [quota.Kinds]string{quota.Produce: "produce", quota.Fetch: "consume", quota.RequestTime: "cpu",
	quota.Mutations: "partitions", quota.Connections: "connections"}

// Name returns one of QuotaNames, or the key of a quota that Gregor does not know.
func (q *Quota) Name() string {
	if kind, known := quota.ParseKind(q.Key); known {
		return QuotaNames[kind]
	}
	return q.Key
}

// ParseEntity returns a quota with only its entity set. The parts are words such as user=alice and client-id=*.
func ParseEntity(parts []string) (q Quota, err error) {
	var components []quota.Component
	for _, part := range parts {
		kind, name, _ := strings.Cut(part, "=")
		if q.names()[kind] == nil || name == "" {
			return q, fmt.Errorf("invalid entity %q: use user=NAME, client-id=NAME or ip=ADDRESS", part)
		}
		c := quota.Component{Type: kind}
		if name != "*" {
			c.Name = &name
		}
		components = append(components, c)
	}
	entity, err := quota.NewEntity(components)
	for _, c := range entity {
		*q.names()[c.Type] = cmp.Or(c.Name, new(""))
	}
	return q, err
}

// Entity is the inverse of ParseEntity.
func (q *Quota) Entity() (parts []string) {
	for _, kind := range []string{quota.User, quota.ClientID, quota.IP} {
		if name := *q.names()[kind]; name != nil {
			parts = append(parts, kind+"="+cmp.Or(*name, "*"))
		}
	}
	return parts
}

// SetLimit sets q.Key according to kind, and parses q.Value from text such as 10MB. For "none", the value is 0.
func (q *Quota) SetLimit(kind quota.Kind, text string) error {
	if (kind == quota.Connections) != (q.IP != nil) {
		return errors.New("only ip=ADDRESS can have a quota for connections, and it can have no other quota")
	}
	if q.Key, q.Value = kind.String(), 0; text == "none" {
		return nil
	}
	number := strings.TrimRightFunc(text, func(r rune) bool { return r != '.' && !unicode.IsDigit(r) })
	unit, example := 0.0, "20"
	switch name := strings.TrimSuffix(strings.TrimSpace(text[len(number):]), "/s"); {
	case kind == quota.Produce || kind == quota.Fetch:
		unit, example = bytesize.Unit(name), "500kB or 10MiB"
	case name == "", name == "%" && kind == quota.RequestTime:
		unit = 1
	}
	value, err := strconv.ParseFloat(number, 64)
	if q.Value = value * unit; unit > 1 {
		q.Value = math.Round(q.Value)
	}
	if err != nil || kind.Check(q.Value) != nil {
		return fmt.Errorf("invalid limit %q: use a positive amount, such as %s, or \"none\"", text, example)
	}
	return nil
}

// Limit returns the value with its unit.
func (q *Quota) Limit() string {
	number := strconv.FormatFloat(q.Value, 'f', -1, 64)
	switch kind, known := quota.ParseKind(q.Key); {
	case q.Value == 0:
		return "none"
	case known && (kind == quota.Produce || kind == quota.Fetch):
		return bytesize.Format(int64(q.Value)) + "/s"
	case known && kind == quota.RequestTime:
		return number + "%"
	}
	return number + "/s"
}

// Quotas returns all client quotas: first those of users, then those of client ids, and then those of addresses.
func (c *AccessClient) Quotas(ctx context.Context) ([]Quota, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, Explain(err, "")
	}
	if err := codeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	quotas := []Quota{}
	for _, entry := range resp.Entries {
		var q Quota
		for _, part := range entry.Entity {
			if field := q.names()[part.Type]; field != nil {
				*field = cmp.Or(part.Name, new(""))
			}
		}
		for _, v := range entry.Values {
			q.Key, q.Value = v.Key, v.Value
			quotas = append(quotas, q)
		}
	}
	slices.SortFunc(quotas, func(a, b Quota) int {
		return cmp.Or(compareNames(a.User, b.User), compareNames(a.ClientID, b.ClientID), compareNames(a.IP, b.IP), cmp.Compare(a.Key, b.Key))
	})
	return quotas, nil
}

// compareNames sorts nil last.
func compareNames(a, b *string) int {
	switch {
	case a != nil && b != nil:
		return cmp.Compare(*a, *b)
	case a != nil:
		return -1
	case b != nil:
		return 1
	}
	return 0
}

// SetQuotas changes quotas that all belong to the same entity. A value of 0 removes a quota.
func (c *AccessClient) SetQuotas(ctx context.Context, quotas []Quota) error {
	var entry kmsg.AlterClientQuotasRequestEntry
	for kind, field := range quotas[0].names() {
		if name := *field; name != nil {
			if *name == "" {
				name = nil
			}
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
		}
	}
	for _, q := range quotas {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: q.Key, Value: q.Value, Remove: q.Value == 0})
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, entry)
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return Explain(err, "")
	}
	for _, result := range resp.Entries {
		err = cmp.Or(err, codeError(result.ErrorCode, result.ErrorMessage))
	}
	return err
}

// precedence orders the entities of users and client ids. The lowest one that matches a client applies.
func (q *Quota) precedence() int {
	rank := func(name *string) int {
		switch {
		case name == nil:
			return 2
		case *name == "":
			return 1
		}
		return 0
	}
	return 3*rank(q.User) + rank(q.ClientID)
}

// OutrankedBy reports whether another quota applies in place of q to some of the clients that q names. Defaults are meant
// to have exceptions, so it returns false if q is one.
func (q *Quota) OutrankedBy(other Quota) bool {
	isDefault := func(name *string) bool { return name != nil && *name == "" }
	overlap := func(own, theirs *string) bool { return own == nil || theirs == nil || *theirs == "" || *own == *theirs }
	if q.Key != other.Key || q.IP != nil || q.Value == 0 || isDefault(q.User) || isDefault(q.ClientID) {
		return false
	}
	return other.precedence() < q.precedence() && overlap(q.User, other.User) && overlap(q.ClientID, other.ClientID)
}
