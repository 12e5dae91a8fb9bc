package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Need is an operation that a user attempted and that no ACL allows.
type Need struct {
	Operation string    `json:"operation"`
	Resource  string    `json:"resource"`
	Name      string    `json:"name"`
	Times     int64     `json:"times"`
	Last      time.Time `json:"last"`

	right Right
}

// Right returns the right that the operation needs.
func (n Need) Right() Right { return n.right }

// Needs returns the operations that a user has attempted since the given time and that no ACL allows. With
// authorizer.mode=observe, the cluster allowed them anyway. Needs queries all brokers, because each one knows only
// about its own clients. The "silent" result lists the brokers that did not respond.
func (c *AccessClient) Needs(ctx context.Context, user string, since time.Time) (needs []Need, silent []int32, err error) {
	return c.refusals(ctx, "User:"+user, since)
}

// AnonymousClient is a client that uses the cluster without a login.
type AnonymousClient struct {
	Address  string    `json:"address"`
	ClientID string    `json:"client_id"`
	Last     time.Time `json:"last"` // to the minute
}

// AnonymousClients returns the clients that have used the cluster without a login since the given time. A broker
// remembers such clients only if it has an authorizer. The "more" result is true if there were too many clients for a
// broker to remember all of them.
func (c *AccessClient) AnonymousClients(ctx context.Context, since time.Time) (all []AnonymousClient, more bool, err error) {
	found, silent, err := c.refusals(ctx, auth.WithoutLogin, since)
	if err == nil && len(silent) > 0 {
		err = fmt.Errorf("broker %d did not respond", silent[0])
	}
	for _, n := range found {
		if address, id, _ := strings.Cut(n.Name, " "); address != "" {
			all = append(all, AnonymousClient{address, id, n.Last})
		} else {
			more = true // the broker has forgotten some clients
		}
	}
	return all, more, err
}

// refusals returns the operations that a principal has attempted since the given time and that no ACL allows. For
// auth.WithoutLogin, it returns clients instead: their addresses and ids are in Need.Name. It fails if no broker
// responds.
func (c *AccessClient) refusals(ctx context.Context, principal string, since time.Time) (needs []Need, silent []int32, err error) {
	cluster, err := c.nodes.brokers(ctx)
	if err != nil {
		return nil, nil, err
	}
	byRight := map[Right]*Need{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, b := range cluster.Brokers {
		all.Go(func() {
			found, failed := c.refusalsAt(ctx, b.ID, principal)
			mu.Lock()
			defer mu.Unlock()
			if failed != nil {
				silent = append(silent, b.ID)
				err = cmp.Or(err, failed)
			}
			for _, n := range found {
				known := byRight[n.right]
				switch {
				case n.Last.Before(since):
				case known == nil:
					byRight[n.right] = &n
				default:
					known.Times += n.Times
					known.Last = time.UnixMilli(max(known.Last.UnixMilli(), n.Last.UnixMilli()))
				}
			}
		})
	}
	all.Wait()
	if len(silent) == len(cluster.Brokers) {
		return nil, silent, err
	}
	for _, n := range byRight { // any order
		needs = append(needs, *n)
	}
	slices.SortFunc(needs, func(a, b Need) int {
		return cmp.Or(cmp.Compare(a.right.Resource, b.right.Resource), cmp.Compare(a.Name, b.Name), cmp.Compare(a.right.Operation, b.right.Operation))
	})
	slices.Sort(silent)
	return needs, silent, nil
}

func (c *AccessClient) refusalsAt(ctx context.Context, broker int32, principal string) (needs []Need, err error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: auth.RefusalsResource, ResourceName: principal}}
	response, err := request.RequestWith(ctx, c.kafka.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	for _, r := range response.Resources {
		if err := codeError(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		for _, entry := range r.Configs {
			n, err := parseNeed(entry)
			if err != nil {
				return nil, err
			}
			needs = append(needs, n)
		}
	}
	return needs, nil
}

func parseNeed(c kmsg.DescribeConfigsResponseResourceConfig) (n Need, err error) {
	key, value := strings.SplitN(c.Name, " ", 3), []string(nil)
	if c.Value != nil {
		value = strings.Fields(*c.Value)
	}
	if len(key) != 3 || len(value) != 2 {
		return n, fmt.Errorf("the broker returned an entry in an unknown format: %q", c.Name)
	}
	var numbers [4]int64
	for i, text := range []string{key[0], key[1], value[0], value[1]} {
		if numbers[i], err = strconv.ParseInt(text, 10, 64); err != nil {
			return n, err
		}
	}
	r := Right{auth.Operation(numbers[0]), auth.ResourceType(numbers[1]), key[2]}
	return Need{r.Operation.String(), r.Resource.String(), r.Name, numbers[2], time.UnixMilli(numbers[3]), r}, nil
}

// GrantFor returns a grant that covers the needs. It omits names that contain unprintable characters. It also omits
// names that end in "*", because a grant would treat them as prefixes.
func GrantFor(needs []Need) (g Grant) {
	needs = slices.DeleteFunc(slices.Clone(needs), func(n Need) bool {
		return strings.HasSuffix(n.Name, "*") || strings.ContainsFunc(n.Name, func(r rune) bool { return !unicode.IsPrint(r) })
	})
	for _, n := range needs {
		r := n.right
		implied := slices.ContainsFunc(needs, func(other Need) bool {
			return other.right.Resource == r.Resource && other.Name == n.Name && other.right.Operation.Implies(r.Operation)
		})
		// Grant.Produce also allows idempotent writes, and the creation of the topic.
		produces := slices.ContainsFunc(needs, func(other Need) bool {
			writes := other.right.Resource == auth.Topic && other.right.Operation == auth.Write
			return writes && (r.Operation == auth.IdempotentWrite || r.Resource == auth.Topic && r.Operation == auth.Create && other.Name == n.Name)
		})
		switch {
		case implied || produces:
		case r.Resource == auth.Topic && r.Operation == auth.Write:
			g.Produce = append(g.Produce, n.Name)
		case r.Resource == auth.Topic && r.Operation == auth.Read:
			g.Consume = append(g.Consume, n.Name)
		case r.Resource == auth.Group && r.Operation == auth.Read:
			g.Groups = append(g.Groups, n.Name)
		default:
			g.Others = append(g.Others, r)
		}
	}
	return g
}
