package console

import (
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// servingNode returns the node in the request's path, if the user may perform an operation on the cluster. Only the node
// itself knows its configs.
func (c *call) servingNode(o auth.Operation) (Node, error) {
	if err := c.needCluster(o); err != nil {
		return Node{}, err
	}
	n, err := c.node()
	if err == nil && n.State != string(admin.Serving) {
		err = conflict("node_down", "start it first", "node %d is down, so its configs are not available", n.ID)
	}
	return n, err
}

func (c *call) nodeConfig() (List[Setting], error) {
	n, err := c.servingNode(auth.DescribeConfigs)
	if err != nil {
		return List[Setting]{}, err
	}
	all, err := c.settings(admin.BrokerResource(n.ID), config.BrokerKey)
	for i := range all.Items {
		s := &all.Items[i]
		s.Set, s.Subject = s.Source == "broker", "Can change while the node runs"
		if s.ReadOnly {
			s.Subject = "Read when the node starts"
		}
	}
	return all, err
}

func (c *call) changeNodeConfig(change *ConfigChange) (Change, error) {
	n, err := c.servingNode(auth.AlterConfigs)
	if err != nil {
		return Change{}, err
	}
	result, err := c.changeSettings(admin.BrokerResource(n.ID), change, secretBrokerKey)
	result.Command = configCommand(change, secretBrokerKey, "--broker", strconv.Itoa(int(n.ID)))
	return result, err
}

func (c *call) changeClusterConfig(change *ConfigChange) (Change, error) {
	if err := c.needCluster(auth.AlterConfigs); err != nil {
		return Change{}, err
	}
	result, err := c.changeSettings(admin.AllBrokers, change, secretBrokerKey)
	if err != nil {
		return Change{}, err
	}
	result.Command = configCommand(change, secretBrokerKey, "--broker-defaults")
	if c.may(auth.DescribeConfigs, auth.Cluster, auth.ClusterName) {
		c.warnOfOverrides(&result, change)
	}
	return result, nil
}

// warnOfOverrides names the nodes that a change for all nodes does not affect. It also names those that do not answer.
func (c *call) warnOfOverrides(result *Change, change *ConfigChange) {
	v, err := c.Monitor.View(c.ctx)
	if err != nil {
		return
	}
	brokers, err := c.connect()
	if err != nil {
		return
	}
	own := map[string][]string{}
	for _, n := range v.Nodes {
		var entries []admin.Config
		if n.Up() {
			entries, err = brokers.Configs(c.ctx, admin.BrokerResource(n.ID))
		}
		if !n.Up() || err != nil {
			result.warn("Node %d was not checked for values of its own, which would take precedence.", n.ID)
		}
		for _, e := range entries {
			if _, changed := change.Config[e.Key]; changed && e.Source == "broker" {
				own[e.Key] = append(own[e.Key], "node "+strconv.Itoa(int(n.ID)))
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(own)) {
		result.warn("This does not affect %s, where %s is set separately.", diagnose.Names(own[key]), key)
	}
}

func secretBrokerKey(key string) bool { return config.StoredKey(key).Sensitive() }
