package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	// maxACLs and maxACLText limit the memory that ACLs need on every node. maxACLText is the maximum combined length
	// of the resource name and the principal.
	maxACLs    = 50_000
	maxACLText = 2048
	// maxACLComparisons limits how long DeleteACLs keeps the controller busy: for each filter, it scans all ACLs.
	maxACLComparisons = 10_000_000
)

// CreateACLs creates ACLs. Creating an ACL that already exists is not an error. If some ACLs in the request are
// invalid, the valid ones are still created.
func (c *Controller) CreateACLs(req *kmsg.CreateACLsRequest, reply func(*kmsg.CreateACLsResponse)) {
	failed := make([]*kafka.Error, len(req.Creations))
	c.decide(func(m *machine) (records []metadata.Record) {
		added := map[auth.ACL]bool{}
		for n := range req.Creations {
			a := aclOf(&req.Creations[n])
			if failed[n] = m.checkACL(&a, len(added)); failed[n] == nil && !added[a] && !m.image().HasACL(&a) {
				added[a] = true
				records = append(records, &metadata.ACLRecord{ACL: a})
			}
		}
		return records
	}, func(err error) {
		resp := kmsg.NewPtrCreateACLsResponse()
		resp.Version = req.Version
		for n := range req.Creations {
			if err != nil {
				failed[n] = toAPIError(err)
			}
			result := kmsg.NewCreateACLsResponseResult()
			failed[n].SetOn(&result.ErrorCode, &result.ErrorMessage)
			resp.Results = append(resp.Results, result)
		}
		reply(resp)
	})
}

func aclOf(c *kmsg.CreateACLsRequestCreation) auth.ACL {
	return auth.ACL{Type: auth.ResourceType(c.ResourceType), Pattern: auth.PatternType(c.ResourcePatternType), Name: c.ResourceName,
		Principal: c.Principal, Host: c.Host, Operation: auth.Operation(c.Operation), Permission: auth.Permission(c.PermissionType)}
}

// checkACL returns an error if the ACL cannot be created. added is the number of ACLs that the same request has added
// so far.
func (m *machine) checkACL(a *auth.ACL, added int) *kafka.Error {
	if err := a.Validate(); err != nil {
		return errorFrom(kafka.InvalidRequest, err)
	}
	if apiErr := checkBuiltIn(a); apiErr != nil {
		return apiErr
	}
	switch {
	case len(a.Name)+len(a.Principal) > maxACLText:
		return kafka.Errorf(kafka.InvalidRequest,
			"an ACL's resource name and principal must not exceed %d bytes in total", maxACLText)
	case added >= maxRecords:
		return kafka.Errorf(kafka.PolicyViolation, "the request creates more than %d ACLs; split it into smaller requests", maxRecords)
	case m.image().ACLCount()+added >= maxACLs && !m.image().HasACL(a):
		return kafka.Errorf(kafka.PolicyViolation, "the cluster already has %d ACLs, which is the limit; replace some of them with prefixed ACLs", maxACLs)
	}
	return nil
}

// DeleteACLs deletes all ACLs that match any of the filters. For each filter, the response lists the ACLs that it
// matched.
func (c *Controller) DeleteACLs(req *kmsg.DeleteACLsRequest, reply func(*kmsg.DeleteACLsResponse)) {
	results := make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	c.decide(func(m *machine) (records []metadata.Record) {
		var tooLarge *kafka.Error
		if len(req.Filters)*m.image().ACLCount() > maxACLComparisons {
			tooLarge = kafka.Errorf(kafka.InvalidRequest, "the request has too many filters; split it into smaller requests")
		}
		removed, matches := map[auth.ACL]bool{}, 0
		for n := range req.Filters {
			f := filterOf(&req.Filters[n])
			results[n] = kmsg.NewDeleteACLsResponseResult()
			if err := f.Validate(); err != nil {
				errorFrom(kafka.InvalidRequest, err).SetOn(&results[n].ErrorCode, &results[n].ErrorMessage)
				continue
			}
			m.image().ACLs(func(a *auth.ACL) bool {
				if tooLarge == nil && f.Matches(a) {
					if matches++; matches > maxRecords {
						tooLarge = kafka.Errorf(kafka.InvalidRequest, "the filters match more than %d ACLs; split the request, or use filters that match fewer", maxRecords)
						return false
					}
					results[n].MatchingACLs = append(results[n].MatchingACLs, matchingACL(a))
					if !removed[*a] {
						removed[*a] = true
						records = append(records, &metadata.ACLRecord{ACL: *a, Removed: true})
					}
				}
				return tooLarge == nil
			})
		}
		if tooLarge != nil {
			failAll(results, tooLarge)
			return nil
		}
		return records
	}, func(err error) {
		if err != nil {
			failAll(results, toAPIError(err))
		}
		resp := kmsg.NewPtrDeleteACLsResponse()
		resp.Version, resp.Results = req.Version, results
		reply(resp)
	})
}

func failAll(results []kmsg.DeleteACLsResponseResult, apiErr *kafka.Error) {
	for n := range results {
		results[n] = kmsg.NewDeleteACLsResponseResult()
		apiErr.SetOn(&results[n].ErrorCode, &results[n].ErrorMessage)
	}
}

func filterOf(f *kmsg.DeleteACLsRequestFilter) auth.Filter {
	return auth.Filter{Type: auth.ResourceType(f.ResourceType), Pattern: auth.PatternType(f.ResourcePatternType), Name: f.ResourceName,
		Principal: f.Principal, Host: f.Host, Operation: auth.Operation(f.Operation), Permission: auth.Permission(f.PermissionType)}
}

func matchingACL(a *auth.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourcePatternType, m.ResourceName = kmsg.ACLResourceType(a.Type), kmsg.ACLResourcePatternType(a.Pattern), a.Name
	m.Principal, m.Host, m.Operation, m.PermissionType = a.Principal, a.Host, kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
	return m
}
