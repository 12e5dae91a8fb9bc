package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// noAuthorizer is Kafka's error message for ACL changes when no authorizer is configured.
const noAuthorizer = "No Authorizer is configured."

// handleCreateACLs creates ACLs. Without an authorizer, it refuses them, because they would have no effect.
func handleCreateACLs(a *API, r *request) {
	req := r.body.(*kmsg.CreateACLsRequest)
	if a.Authorizer == nil {
		resp := kmsg.NewPtrCreateACLsResponse()
		result := kmsg.CreateACLsResponseResult{ErrorCode: kafka.SecurityDisabled.Code(), ErrorMessage: message(noAuthorizer)}
		resp.Results = repeat(result, len(req.Creations))
		r.reply(resp)
		return
	}
	a.Controller.CreateACLs(req, func(resp *kmsg.CreateACLsResponse) { r.replyApplied(resp) })
}

// handleDeleteACLs deletes the ACLs that match the request's filters. If the node has no authorizer, it returns
// SECURITY_DISABLED for each filter.
func handleDeleteACLs(a *API, r *request) {
	req := r.body.(*kmsg.DeleteACLsRequest)
	if a.Authorizer == nil {
		resp := kmsg.NewPtrDeleteACLsResponse()
		result := kmsg.DeleteACLsResponseResult{ErrorCode: kafka.SecurityDisabled.Code(), ErrorMessage: message(noAuthorizer)}
		resp.Results = repeat(result, len(req.Filters))
		r.reply(resp)
		return
	}
	a.Controller.DeleteACLs(req, func(resp *kmsg.DeleteACLsResponse) { r.replyApplied(resp) })
}

// describedACLBytes is the estimated memory per ACL, excluding its strings. It covers both the response struct and its
// encoding.
const describedACLBytes = 200

// handleDescribeACLs lists the ACLs that match a filter. Without an authorizer, it returns SECURITY_DISABLED, as Kafka
// does. Tools such as MirrorMaker 2 rely on that error.
func handleDescribeACLs(a *API, r *request) {
	req := r.body.(*kmsg.DescribeACLsRequest)
	f := auth.Filter{Type: auth.ResourceType(req.ResourceType), Pattern: auth.PatternType(req.ResourcePatternType), Name: req.ResourceName,
		Principal: req.Principal, Host: req.Host, Operation: auth.Operation(req.Operation), Permission: auth.Permission(req.PermissionType)}
	resp := kmsg.NewPtrDescribeACLsResponse()
	if a.Authorizer == nil {
		resp.ErrorCode, resp.ErrorMessage = kafka.SecurityDisabled.Code(), message("No Authorizer is configured on the broker")
		r.reply(resp)
		return
	}
	if err := f.Validate(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = kafka.InvalidRequest.Code(), message(err.Error())
		r.reply(resp)
		return
	}
	image, size := a.Committed(), int64(0)
	image.ACLs(func(acl *auth.ACL) bool {
		if f.Matches(acl) {
			size += describedACLBytes + int64(len(acl.Name)+len(acl.Principal)+len(acl.Host))
		}
		return true
	})
	if !r.reserve(size) {
		return
	}
	a.build(size, func() {
		image.ACLs(func(acl *auth.ACL) bool {
			if f.Matches(acl) {
				describeACL(resp, acl)
			}
			return true
		})
		r.reply(resp)
	})
}

// describeACL adds an ACL to the response. ACLs with the same resource pattern are adjacent and share an entry.
func describeACL(resp *kmsg.DescribeACLsResponse, acl *auth.ACL) {
	kind, pattern := kmsg.ACLResourceType(acl.Type), kmsg.ACLResourcePatternType(acl.Pattern)
	last := len(resp.Resources) - 1
	if last < 0 || resp.Resources[last].ResourceType != kind || resp.Resources[last].ResourcePatternType != pattern || resp.Resources[last].ResourceName != acl.Name {
		resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{ResourceType: kind, ResourcePatternType: pattern, ResourceName: acl.Name})
		last++
	}
	resource := &resp.Resources[last]
	resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: acl.Principal, Host: acl.Host,
		Operation: kmsg.ACLOperation(acl.Operation), PermissionType: kmsg.ACLPermissionType(acl.Permission)})
}
