package mirror

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// copyACLs copies the ACLs of mirrored topics. Like MirrorMaker, it skips prefixed ACLs, wildcard ACLs and ACLs that
// allow writing.
func (t *task) copyACLs(ctx context.Context) ([]connect.SourceRecord, error) {
	wanted, err := admin.New(t.source, requestTimeout).Access.ACLs(ctx, auth.Topic)
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		t.host.Logger.Warn("the connector is not allowed to read the source's ACLs; allow it to describe the cluster, or set sync.topic.acls.enabled=false")
		return nil, nil
	case err != nil:
		return nil, err
	}
	target := admin.New(t.target, requestTimeout)
	listed, err := target.Access.ACLs(ctx, auth.Topic)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	existing := map[auth.ACL]bool{}
	for _, a := range listed {
		existing[a] = true
	}
	var missing []auth.ACL
	for _, a := range wanted {
		if copied, ok := t.remoteACL(a); ok && !existing[copied] {
			missing, existing[copied] = append(missing, copied), true
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return nil, target.Access.CreateACLs(ctx, missing)
}

// remoteACL converts an ACL from the source cluster to the corresponding ACL for the target. It returns false if the
// ACL is not copied. An ACL that allows all operations is downgraded to allow only reading.
func (t *task) remoteACL(a auth.ACL) (auth.ACL, bool) {
	allows := a.Permission == auth.Allow
	if a.Pattern != auth.Literal || a.Name == "*" || !t.mirrors(a.Name) || allows && a.Operation == auth.Write {
		return a, false
	}
	if allows && a.Operation == auth.AllOperations {
		a.Operation = auth.Read
	}
	a.Name = t.remote(a.Name)
	return a, true
}
