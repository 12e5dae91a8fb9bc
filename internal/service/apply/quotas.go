package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (l limits) entity() (admin.Quota, error) {
	var parts []string
	for _, part := range [][2]string{{quota.User, l.User}, {quota.ClientID, l.ClientID}, {quota.IP, l.IP}} {
		if part[1] != "" {
			parts = append(parts, part[0]+"="+part[1])
		}
	}
	if parts == nil {
		return admin.Quota{}, errors.New("a quota needs the field user, client-id or ip")
	}
	return admin.ParseEntity(parts)
}

func entityName(q admin.Quota) string {
	parts := q.Entity()
	for i, part := range parts {
		if strings.Contains(part, " ") {
			parts[i] = strconv.Quote(part)
		}
	}
	return strings.Join(parts, " ")
}

func parseLimit(entity admin.Quota, name, text string) (admin.Quota, error) {
	kind := slices.Index(admin.QuotaNames[:], name)
	if kind < 0 {
		return entity, fmt.Errorf("unknown limit %q: %s", name, suggest(name, admin.QuotaNames[:]))
	}
	err := entity.SetLimit(quota.Kind(kind), text)
	return entity, err
}

func limitText(q admin.Quota) string {
	if q.Value == 0 {
		return "none"
	}
	return strconv.FormatFloat(q.Value, 'f', -1, 64)
}

// readQuotas returns the quotas by entity and name. It notes those that a file cannot express.
func (s *state) readQuotas(n notes) (map[string]map[string]admin.Quota, error) {
	list, err := s.Admin.Access.Quotas(s.ctx)
	all := map[string]map[string]admin.Quota{}
	isStar := func(name *string) bool { return name != nil && *name == "*" }
	for _, q := range list {
		name := entityName(q)
		if _, known := quota.ParseKind(q.Key); !known || name == "" || isStar(q.User) || isStar(q.ClientID) {
			n.note("ignored (of an unknown kind, or for the name * rather than the default)", q.Key+" of "+name)
			continue
		}
		if all[name] == nil {
			all[name] = map[string]admin.Quota{}
		}
		all[name][q.Name()] = q
	}
	return all, err
}

func (e *exporter) exportQuotas() error {
	all, err := e.readQuotas(e.notes)
	if err != nil {
		return err
	}
	field := func(name *string) string {
		if name == nil {
			return ""
		}
		return cmp.Or(*name, "*")
	}
	e.spec.Quotas = section[limits]{}
	for _, entity := range sortedKeys(all) {
		l := limits{Limits: settings{}}
		for name, q := range all[entity] {
			l.User, l.ClientID, l.IP = field(q.User), field(q.ClientID), field(q.IP)
			l.Limits[name] = value{text: limitText(q)}
		}
		e.spec.Quotas = append(e.spec.Quotas, l)
	}
	return nil
}

func (p *planner) planQuotas() error {
	have, err := p.readQuotas(p.notes)
	if err != nil {
		return err
	}
	for _, want := range p.spec.Quotas {
		entity, _ := want.entity() // Load has checked it, and the limits
		name := entityName(entity)
		p.planLimits(change(want.position, setQuotas, "quota", name, have[name] != nil), want, entity, have[name])
		delete(have, name)
	}
	for _, name := range sortedKeys(have) {
		p.planLimits(&Change{Action: Delete, Kind: "quota", Name: name, phase: removeAccess}, limits{}, admin.Quota{}, have[name])
	}
	return nil
}

func (p *planner) planLimits(c *Change, want limits, entity admin.Quota, have map[string]admin.Quota) {
	c.overlaps = true
	var changes []admin.Quota
	for _, name := range admin.QuotaNames {
		q, exists := have[name]
		if limit, wanted := want.Limits[name]; wanted {
			q, _ = parseLimit(entity, name, limit.text)
		} else if exists && p.prunes(name+" of "+c.thing(), "") {
			q.Value = 0
		}
		if q.Value != have[name].Value {
			c.detail("%s: %s -> %s", name, limitText(have[name]), limitText(q))
			changes = append(changes, q)
		}
	}
	if len(changes) > 0 {
		c.then(func(ctx context.Context) error { return p.Admin.Access.SetQuotas(ctx, changes) })
	}
	p.addNeeding(auth.AlterConfigs, want.position, c)
}
