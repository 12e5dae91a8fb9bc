package gateway

import (
	"bufio"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func (g *Gateway) handleV3() {
	const clusters, cluster = "/v3/clusters", "/v3/clusters/{cluster}"
	g.handle("GET "+clusters, (*call).listClusters)
	for pattern, answer := range map[string]func(*call) error{ // any order
		"GET ":                                       (*call).getCluster,
		"GET /brokers":                               (*call).listBrokers,
		"GET /brokers/{broker}":                      (*call).getBroker,
		"GET /topics":                                (*call).listTopics,
		"POST /topics":                               (*call).createTopic,
		"GET /topics/{topic}":                        (*call).getTopic,
		"PATCH /topics/{topic}":                      (*call).addPartitions,
		"DELETE /topics/{topic}":                     (*call).deleteTopic,
		"POST /topics/{topic}/records":               (*call).produceStream,
		"POST /topics/{topic}/records:batch":         (*call).produceBatch,
		"GET /topics/{topic}/partitions":             (*call).listPartitions,
		"GET /topics/{topic}/partitions/{partition}": (*call).getPartition,
		"GET /topics/{topic}/partitions/{partition}/replicas":              (*call).listReplicas,
		"GET /topics/{topic}/partitions/{partition}/replicas/{broker}":     (*call).getReplica,
		"GET /topics/{topic}/partitions/{partition}/reassignment":          (*call).getReassignments,
		"GET /brokers/{broker}/partition-replicas":                         (*call).listReplicasOfBroker,
		"GET /consumer-groups":                                             (*call).listGroups,
		"GET /consumer-groups/{group}":                                     (*call).getGroup,
		"GET /consumer-groups/{group}/consumers":                           (*call).listMembers,
		"GET /consumer-groups/{group}/consumers/{consumer}":                (*call).getMember,
		"GET /consumer-groups/{group}/consumers/{consumer}/assignments":    (*call).listAssignments,
		"GET /consumer-groups/{group}/lags":                                (*call).listLags,
		"GET /consumer-groups/{group}/lags/{topic}/partitions/{partition}": (*call).getLag,
		"GET /consumer-groups/{group}/lag-summary":                         (*call).getLagSummary,
		"GET /acls":    (*call).listACLs,
		"POST /acls":   (*call).createACL,
		"DELETE /acls": (*call).deleteACLs,
	} {
		g.handleCluster(cluster, pattern, answer)
	}
	for _, resource := range []string{"/topics/{topic}/configs", "/brokers/{broker}/configs", "/broker-configs"} {
		g.handleCluster(cluster, "GET "+resource, (*call).listConfigs)
		g.handleCluster(cluster, "POST "+resource+":alter", (*call).alterConfigs)
		g.handleCluster(cluster, "GET "+resource+"/{name}", (*call).getConfig)
		g.handleCluster(cluster, "PUT "+resource+"/{name}", (*call).putConfig)
		g.handleCluster(cluster, "DELETE "+resource+"/{name}", (*call).deleteConfig)
	}
}

// handleCluster is like handle, but pattern contains only the part of the path that follows the cluster prefix.
// Requests for a different cluster ID get an error.
func (g *Gateway) handleCluster(cluster, pattern string, answer func(*call) error) {
	method, path, _ := strings.Cut(pattern, " ")
	g.handle(method+" "+cluster+path, func(c *call) error {
		if id := c.r.PathValue("cluster"); id != g.ClusterID() {
			return httpapi.Errorf(http.StatusNotFound, "Cluster %s cannot be found.", id)
		}
		return answer(c)
	})
}

// object is a JSON object.
type object map[string]any

// address returns the URL of a resource in the cluster. See call.resource for the format of path.
func (c *call) address(path ...string) string {
	address := c.URL + "/v3/clusters/" + url.PathEscape(c.gateway.ClusterID())
	for _, part := range path {
		address += "/" + url.PathEscape(part)
	}
	return address
}

func (c *call) link(path ...string) object { return object{"related": c.address(path...)} }

// resource takes an object and adds the fields that all resources have in common. The path alternates between
// collections and names, as in "topics", "orders".
func (c *call) resource(kind string, o object, path ...string) object {
	name := "crn:///kafka=" + c.gateway.ClusterID()
	for pair := range slices.Chunk(path, 2) {
		name += "/" + strings.TrimSuffix(pair[0], "s")
		if len(pair) > 1 {
			name += "=" + pair[1]
		}
	}
	o["kind"], o["cluster_id"] = "Kafka"+kind, c.gateway.ClusterID()
	o["metadata"] = object{"self": c.address(path...), "resource_name": name}
	return o
}

// list sends a list of resources as the response. It builds them one at a time, because the whole list may not fit in
// memory.
func (c *call) list(kind string, all iter.Seq[object]) error {
	c.w.Header().Set("Content-Type", jsonType)
	out := bufio.NewWriter(&deadlineWriter{c.w, http.NewResponseController(c.w)})
	self, _ := json.Marshal(c.URL + c.r.URL.EscapedPath()) // cannot fail: it is a string
	_, err := fmt.Fprintf(out, `{"kind":"Kafka%sList","metadata":{"self":%s,"next":null},"data":[`, kind, self)
	separator := ""
	for one := range all {
		text, encodeErr := json.Marshal(one)
		if encodeErr != nil || err != nil {
			panic(http.ErrAbortHandler) // the client must not mistake the response for a complete one
		}
		_, err = out.WriteString(separator + string(text))
		separator = ","
	}
	_, _ = out.WriteString("]}\n")
	_ = out.Flush()
	return nil
}

// each returns an iterator that converts a slice's elements to resources, for use with call.list.
func each[T any](all []T, resource func(T) object) iter.Seq[object] {
	return func(yield func(object) bool) {
		for _, one := range all {
			if !yield(resource(one)) {
				return
			}
		}
	}
}

// number parses the value of a path wildcard, such as "partition", as a number.
func (c *call) number(name string) (int32, error) {
	text := c.r.PathValue(name)
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		return 0, httpapi.Errorf(http.StatusNotFound, "invalid %s %q: use 0 or more", name, text)
	}
	return int32(n), nil
}

func (c *call) clusterResource() (object, error) {
	cluster, err := c.brokers.Nodes.Describe(c.r.Context())
	if err != nil {
		return nil, err
	}
	o := object{"acls": c.link("acls"), "brokers": c.link("brokers"), "broker_configs": c.link("broker-configs"), "consumer_groups": c.link("consumer-groups"),
		"topics": c.link("topics"), "partition_reassignments": c.link("topics", "-", "partitions", "-", "reassignment")}
	if cluster.Controller >= 0 {
		o["controller"] = c.link("brokers", strconv.Itoa(int(cluster.Controller)))
	}
	return c.resource("Cluster", o), nil
}

func (c *call) listClusters() error {
	cluster, err := c.clusterResource()
	if err != nil {
		return err
	}
	return c.list("Cluster", slices.Values([]object{cluster}))
}

func (c *call) getCluster() error {
	cluster, err := c.clusterResource()
	if err == nil {
		c.reply(http.StatusOK, cluster)
	}
	return err
}

func (c *call) brokerResource(b admin.Broker) object {
	id := strconv.Itoa(int(b.ID))
	return c.resource("Broker", object{"broker_id": b.ID, "host": b.Host, "port": b.Port, "rack": b.Rack,
		"configs": c.link("brokers", id, "configs"), "partition_replicas": c.link("brokers", id, "partition-replicas")}, "brokers", id)
}

// serving returns the brokers that are not fenced.
func (c *call) serving() ([]admin.Broker, error) {
	cluster, err := c.brokers.Nodes.Describe(c.r.Context())
	return slices.DeleteFunc(cluster.Brokers, func(b admin.Broker) bool { return b.Fenced }), err
}

func (c *call) listBrokers() error {
	brokers, err := c.serving()
	if err != nil {
		return err
	}
	return c.list("Broker", each(brokers, c.brokerResource))
}

// broker returns the broker that the request path names.
func (c *call) broker() (admin.Broker, error) {
	id, err := c.number("broker")
	if err != nil {
		return admin.Broker{}, err
	}
	brokers, err := c.serving()
	if err != nil {
		return admin.Broker{}, err
	}
	i := slices.IndexFunc(brokers, func(b admin.Broker) bool { return b.ID == id })
	if i < 0 {
		return admin.Broker{}, httpapi.Errorf(http.StatusNotFound, "Broker %d cannot be found.", id)
	}
	return brokers[i], nil
}

func (c *call) getBroker() error {
	broker, err := c.broker()
	if err == nil {
		c.reply(http.StatusOK, c.brokerResource(broker))
	}
	return err
}
