package worker

// A task's status is the last record that its worker wrote. A worker that dies writes nothing, and one that cannot reach
// the brokers reads nothing, so a task can stay RUNNING for ever. Kafka Connect's clients expect that. Gregor's own add
// expand=check to their requests. The worker then reads its topics to the end, and asks the group's coordinator which
// tasks the members hold. A dead worker remains a member until its session times out.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

const (
	// checkTimeout is longer than the usual rebalance, which lasts until each worker has sent a heartbeat.
	checkTimeout = 5 * time.Second
	checkPause   = 100 * time.Millisecond

	// unknown replaces the state running if the check has failed. No status record has it.
	unknown = "UNKNOWN"
)

var errRebalancing = errors.New("the workers are rebalancing")

// statusCheck is what the brokers have confirmed. A nil statusCheck confirms everything.
type statusCheck struct {
	held    map[taskID]bool // the tasks that a member of the group holds
	failure error           // why nothing is confirmed
}

// checkStatuses returns nil unless the request has expand=check. It returns an error if the worker does not even know
// which connectors exist.
func (a *api) checkStatuses(r *http.Request) (*statusCheck, error) {
	if !slices.Contains(r.URL.Query()["expand"], "check") || a.idle() {
		return nil, nil
	}
	select {
	case <-a.worker.Ready():
	default:
		return nil, connectorsUnknown(errors.New(cmp.Or(a.worker.StartProgress(), "the worker has not joined its group yet")))
	}
	ctx, cancel := context.WithTimeout(r.Context(), checkTimeout)
	defer cancel()
	if err := a.worker.sync(ctx); err != nil {
		return &statusCheck{failure: fmt.Errorf("the worker cannot read its topics: %w", err)}, nil
	}
	members, err := a.worker.awaitMembers(ctx)
	held := map[taskID]bool{}
	for _, m := range members {
		for _, t := range slices.Concat(m.before.Held, m.change.Assigned) {
			if !slices.Contains(m.change.Revoked, t) {
				held[t] = true
			}
		}
	}
	return &statusCheck{held, err}, nil
}

func connectorsUnknown(cause error) error {
	return httpapi.Errorf(http.StatusServiceUnavailable, `cannot tell which connectors exist: %v; see "gregor status"`, cause)
}

// describedMember is what a worker has sent and received in the last rebalance.
type describedMember struct {
	before joining
	change round
}

// awaitMembers describes the members of the group, once it has stopped rebalancing.
func (w *Worker) awaitMembers(ctx context.Context) ([]describedMember, error) {
	members, err := w.describeMembers(ctx)
	for errors.Is(err, errRebalancing) {
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(checkPause):
			members, err = w.describeMembers(ctx)
		}
	}
	return members, err
}

func (w *Worker) describeMembers(ctx context.Context) (members []describedMember, _ error) {
	request := kmsg.NewPtrDescribeGroupsRequest()
	request.Groups = []string{w.options.Group}
	response, err := request.RequestWith(ctx, w.client)
	if err == nil && len(response.Groups) != 1 {
		err = fmt.Errorf("the response has %d groups", len(response.Groups))
	}
	if err == nil {
		err = kerr.ErrorForCode(response.Groups[0].ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("the worker cannot describe its group: %w", err)
	}
	if response.Groups[0].State != "Stable" { // only then does the response have the assignments
		return nil, errRebalancing
	}
	for _, m := range response.Groups[0].Members {
		var before joining
		var change round
		if err := errors.Join(json.Unmarshal(m.ProtocolMetadata, &before), json.Unmarshal(m.MemberAssignment, &change)); err != nil {
			return nil, fmt.Errorf("the worker cannot read the assignment of member %s: %w", m.MemberID, err)
		}
		members = append(members, describedMember{before, change})
	}
	return members, nil
}

func (c *statusCheck) hasFailed() bool { return c != nil && c.failure != nil }

// notChecked returns the failure in the form that all of Gregor's incomplete answers have.
func (c *statusCheck) notChecked() []map[string]string {
	return []map[string]string{{"part": "connectors", "what": "the states of connectors", "why": c.failure.Error()}}
}

// ofConnector returns the status of a connector, as far as it is confirmed.
func (c *statusCheck) ofConnector(s status) status {
	if s.State == running && c.hasFailed() {
		s.State, s.Progress = unknown, ""
	}
	return s
}

// ofTask returns the status of a task, as far as it is confirmed.
func (c *statusCheck) ofTask(id taskID, s status) status {
	s = c.ofConnector(s)
	if s.State == running && c != nil && !c.held[id] {
		s.State, s.Progress = unassigned, ""
	}
	return s
}
