package api

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/erasure"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Limits returns the use of each limit that normal growth can reach. It leaves out caches, and the memory for which
// requests only wait. It waits for no disk.
func (a *API) Limits() (all []wire.Limit) {
	if report := a.HostLimits.Load(); report != nil {
		all = (*report)()
	}
	image := a.Image()
	accounts, maxAccounts := a.Quotas.Accounts(a.Runtime.Now())
	return slices.Concat(all, a.Groups.Limits(a.Replicas.Stamp()), a.Controller.Limits(image), erasure.Limits(image), []wire.Limit{
		a.producerLimit(),
		link.Limit(image),
		{Name: "share_sessions", What: "share sessions", Used: a.Shares.Sessions(), Max: int64(a.Shares.MaxSessions),
			Effect: "At the limit, further workers of share groups get no records from this node.",
			Remedy: "Restart the node with a higher group.share.max.share.sessions."},
		{Name: "quota_accounts", What: "busy clients with a quota", Used: accounts, Max: maxAccounts,
			Effect: "At the limit, all further clients share one quota.",
			Remedy: "Set the default quota for users instead of client ids."},
		{Name: "metadata", What: "the size of its metadata", Used: a.Raft.MetadataSize(), Max: raft.MaxMetadata, Bytes: true, Cluster: true,
			Effect: "Beyond the limit, a new node cannot load the metadata.",
			Remedy: "Delete unused topics, ACLs and configs."},
	})
}
