package console

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (q *Quotas) name() string { return strings.Join(q.Entity, " ") }

func (c *call) quotas() (List[Quotas], error) {
	if err := c.needCluster(auth.DescribeConfigs); err != nil {
		return List[Quotas]{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return List[Quotas]{}, err
	}
	quotas, err := brokers.Access.Quotas(c.ctx)
	if err != nil {
		return List[Quotas]{}, err
	}
	var all []Quotas
	for _, q := range quotas { // sorted by entity
		if n := len(all); n == 0 || !slices.Equal(all[n-1].Entity, q.Entity()) {
			all = append(all, Quotas{Entity: q.Entity(), Limits: map[string]string{}})
		}
		all[len(all)-1].Limits[q.Name()] = q.Limit()
	}
	return page(c, all, ordering[Quotas]{(*Quotas).name, "entity", map[string]func(*Quotas) float64{"entity": nil}})
}

// quotaEffects says what each kind of quota limits.
var quotaEffects = [quota.Kinds]string{quota.Produce: "producing", quota.Fetch: "consuming",
	quota.RequestTime: "CPU time", quota.Mutations: "creating and deleting partitions", quota.Connections: "connecting"}

func (c *call) setQuotas(want *Quotas) (Change, error) {
	q, err := admin.ParseEntity(want.Entity)
	if err != nil {
		return Change{}, invalid("entity", "%v", err)
	} else if len(want.Limits) == 0 {
		return Change{}, invalid("limits", "missing limits: give at least one, such as produce")
	}
	var changes []admin.Quota
	var effects []string
	command := append([]string{"quota", "set"}, want.Entity...)
	for _, name := range slices.Sorted(maps.Keys(want.Limits)) {
		kind := slices.Index(admin.QuotaNames[:], name)
		if kind < 0 {
			return Change{}, invalid("limits", "unknown limit %q: use %s", name, strings.Join(admin.QuotaNames[:], ", "))
		} else if err := q.SetLimit(quota.Kind(kind), want.Limits[name]); err != nil {
			return Change{}, invalid("limits", "%s: %v", name, err)
		}
		effect := quotaEffects[kind] + " is limited to " + q.Limit() + " on each node"
		if q.Value == 0 {
			effect = "the limit on " + quotaEffects[kind] + " is removed"
		}
		changes, effects, command = append(changes, q), append(effects, effect), append(command, "--"+name, want.Limits[name])
	}
	result := c.change(diagnose.Command(command...), "For %s, %s.", diagnose.Clip(want.name(), 300),
		strings.Join(effects, ", and "))
	if err := c.needCluster(auth.AlterConfigs); err != nil || c.dryRun {
		return result, err
	}
	brokers, err := c.connect()
	if err != nil {
		return result, err
	}
	return result, brokers.Access.SetQuotas(c.ctx, changes)
}
