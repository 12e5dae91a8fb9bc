package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/quota"
)

// Quota is one client quota. Each name is nil if it is not part of the entity, and "" if it is the default.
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

// Quotas returns all client quotas: first those of users, then those of client ids, and then those of addresses.
func (c *Client) Quotas(ctx context.Context) ([]Quota, error) {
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
func (c *Client) SetQuotas(ctx context.Context, quotas []Quota) error {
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
