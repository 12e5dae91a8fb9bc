package controller

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// maxQuotaEntities bounds the memory that client quotas take up on every node.
const maxQuotaEntities = 20_000

// AlterClientQuotas sets and removes client quotas (KIP-546). Each entity succeeds or fails independently.
func (c *Controller) AlterClientQuotas(req *kmsg.AlterClientQuotasRequest, reply func(*kmsg.AlterClientQuotasResponse)) {
	failed := make([]*kafka.Error, len(req.Entries))
	c.decide(func(m *machine) (records []metadata.Record) {
		seen, entities := map[string]bool{}, m.image().QuotaEntityCount()
		for i := range req.Entries {
			name, changes, apiErr := m.quotaChanges(&req.Entries[i])
			adds := len(changes) > 0 && m.image().Configs(metadata.QuotaResource, name).Len() == 0
			switch {
			case apiErr != nil:
				failed[i] = apiErr
			case seen[name]:
				failed[i] = kafka.Errorf(kafka.InvalidRequest, "the request contains the entity more than once")
			case len(records)+len(changes) > maxRecords:
				failed[i] = kafka.Errorf(kafka.PolicyViolation, "the request makes more than %d changes; split it into smaller requests", maxRecords)
			case adds && entities >= maxQuotaEntities:
				failed[i] = kafka.Errorf(kafka.PolicyViolation, "%d entities already have quotas, which is the limit; use a default quota", maxQuotaEntities)
			case adds:
				entities++
				fallthrough
			default:
				records = append(records, changes...)
			}
			seen[name] = true
		}
		if req.ValidateOnly {
			return nil
		}
		return records
	}, func(err error) {
		reply(QuotaResults(req, func(i int, code *int16, text **string) {
			if err != nil {
				failed[i] = toAPIError(err)
			}
			failed[i].SetOn(code, text)
		}))
	})
}

// QuotaResults returns a response with one entry for each entry in the request. It calls set to fill in their errors.
func QuotaResults(req *kmsg.AlterClientQuotasRequest, set func(i int, code *int16, text **string)) *kmsg.AlterClientQuotasResponse {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	resp.Version, resp.Entries = req.Version, make([]kmsg.AlterClientQuotasResponseEntry, len(req.Entries))
	for i := range resp.Entries {
		result := &resp.Entries[i]
		for _, c := range req.Entries[i].Entity {
			result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: c.Type, Name: c.Name})
		}
		set(i, &result.ErrorCode, &result.ErrorMessage)
	}
	return resp
}

// quotaChanges returns the stored name of an entry's entity, and the records that change its quotas.
func (m *machine) quotaChanges(entry *kmsg.AlterClientQuotasRequestEntry) (name string, records []metadata.Record, apiErr *kafka.Error) {
	components := make([]quota.Component, len(entry.Entity))
	for i, c := range entry.Entity {
		components[i] = quota.Component{Type: c.Type, Name: c.Name}
	}
	entity, err := quota.NewEntity(components)
	if err != nil {
		return "", nil, errorFrom(kafka.InvalidRequest, err)
	}
	name = entity.String()
	seen := map[string]bool{}
	for _, op := range entry.Ops {
		kind, known := quota.ParseKind(op.Key)
		_, set := m.image().Config(metadata.QuotaResource, name, op.Key)
		record := &metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.QuotaResource, Name: name}, Key: op.Key}
		repeated := seen[op.Key]
		switch seen[op.Key] = true; {
		case repeated:
			return name, nil, kafka.Errorf(kafka.InvalidRequest, "the request changes %.60q more than once", op.Key)
		case op.Remove && !set:
			continue
		case op.Remove:
		case !known:
			return name, nil, kafka.Errorf(kafka.InvalidRequest, "unknown quota %.60q", op.Key)
		case !entity.Allows(kind):
			return name, nil, kafka.Errorf(kafka.InvalidRequest, "%s cannot be set on entity type %s", kind, entity[0].Type)
		default:
			if err := kind.Check(op.Value); err != nil {
				return name, nil, errorFrom(kafka.InvalidRequest, err)
			}
			record.Value = new(strconv.FormatFloat(op.Value, 'g', -1, 64))
		}
		records = append(records, record)
	}
	return name, records, nil
}
