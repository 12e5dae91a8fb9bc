package apply

import (
	"cmp"
	"maps"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// stored has the configs that are set on something. A value is nil if the cluster does not reveal it.
type stored map[string]*string

func ownConfigs(of admin.Resource, configs []admin.Config) stored {
	own := stored{}
	for _, c := range configs {
		if of.Sets(c) {
			own[c.Key] = c.Value
		}
	}
	return own
}

func (s stored) text(key string) string { return *cmp.Or(s[key], new("")) }

func (s stored) texts() map[string]string {
	all := map[string]string{}
	for key := range s {
		all[key] = s.text(key)
	}
	return all
}

func (s stored) with(changes []admin.ConfigChange) stored {
	after := stored{}
	maps.Copy(after, s)
	for _, c := range changes {
		after[c.Key] = c.Value
		if c.Value == nil {
			delete(after, c.Key)
		}
	}
	return after
}

var (
	// operationalKey matches the configs in which nodes and other commands keep their state. Exports and prunes skip them.
	operationalKey = regexp.MustCompile(`^(console\.(dismissed|logouts)|notify\.reported|cordoned\.log\.dirs|restore\.in\.progress|` +
		`log\.requests\..*|login\.required|authorizer\.mode|(leader|follower)\.replication\.throttled\.\w+)$`)
	// connectionKey matches the configs without which clients may be unable to connect.
	connectionKey = regexp.MustCompile(`^(listener|advertised\.|ssl\.|sasl\.)`)
)

func keyNamed(name string) *config.Key {
	return cmp.Or(config.TopicKey(name), config.GroupKey(name), config.StoredKey(name))
}

// dialect says how to treat the configs of one kind of thing.
type dialect struct {
	canonical func(key, text string) string
	isSecret  func(key, text string) bool
	hasSQL    bool   // the configs are those of a query
	replaces  bool   // the files have the whole config, so other keys go even without a prune
	keeps     string // why a prune keeps the keys that the files do not name, or ""
}

var brokerDialect = dialect{
	canonical: func(key, text string) string {
		if key == "metrics" || key == "match" { // the lists of a client metrics subscription
			return (&config.Key{Type: config.List}).Canonical(text)
		}
		return keyNamed(key).Canonical(text)
	},
	isSecret: func(key, text string) bool {
		kind := keyNamed(key).Type
		return kind == config.Password || (kind == config.Unknown || kind == config.String) && looksSecret(key, text)
	},
}

func verbatim(_, text string) string { return text }

// export returns configs with references in place of secrets.
func (d dialect) export(kind, name string, have stored) settings {
	all := settings{}
	for key, text := range have {
		switch {
		case !d.replaces && operationalKey.MatchString(key):
		case text == nil || d.isSecret(key, *text):
			all[key] = secretReference(kind, name, key)
		default:
			all[key] = value{text: *text}
		}
	}
	return all
}

// show returns a value as a plan has it.
func (d dialect) show(key string, text *string, secret bool) string {
	if text == nil || secret || d.isSecret(key, *text) {
		return hiddenText
	}
	return cmp.Or(*text, `""`)
}

const notRevealed = "not compared, because the cluster does not reveal it (--set-secrets sets it)"

// diff returns the changes that lead to the wanted configs, and describes them in c. If complete is false, a secret is
// missing, so the cluster cannot check the changes.
func (p *planner) diff(c *Change, d dialect, have stored, want settings) (changes []admin.ConfigChange, complete bool) {
	complete = true
	for _, key := range sortedKeys(want) {
		v := want[key]
		old, exists := have[key]
		text, err := v.resolve()
		isSQL := d.hasSQL && key == wire.QueryOption && v.env == ""
		if isSQL {
			text = lineEnds.Replace(text)
		}
		if isSQL && err != nil {
			p.fail(v.position, "%v", err)
			complete = false
			continue
		}
		if v.isReference() || d.isSecret(key, text) {
			c.secrets.add(text)
			c.secrets.add(have.text(key))
		}
		switch {
		case exists && old == nil && !p.SetSecrets:
			p.note(notRevealed, key+" of "+c.thing())
			continue
		case exists && err != nil && !p.SetSecrets:
			p.note("not compared, because its variable or file is missing", key+" of "+c.thing())
			continue
		case err != nil:
			p.missingSecret(v, err)
			complete = false
		case old != nil && d.canonical(key, *old) == d.canonical(key, text):
			continue
		}
		if isSQL {
			c.Details = slices.Concat(c.Details, []string{key + ":"}, lineDifference(have.text(key), text))
		} else {
			c.detail("%s: %s", key, d.describe(key, have, v))
		}
		changes = append(changes, admin.ConfigChange{Key: key, Value: &text})
	}
	return append(changes, p.removals(c, d, have, want)...), complete
}

func (d dialect) describe(key string, have stored, v value) string {
	text := d.show(key, &v.text, false)
	if v.isReference() {
		text = "from " + v.source()
	}
	if old, exists := have[key]; exists {
		return d.show(key, old, v.isReference()) + " -> " + text
	}
	return text
}

func (p *planner) removals(c *Change, d dialect, have stored, want settings) (changes []admin.ConfigChange) {
	for _, key := range sortedKeys(have) {
		if _, wanted := want[key]; wanted {
			continue
		}
		reason := d.keeps
		if connectionKey.MatchString(key) {
			reason = "clients may need it to connect"
		}
		if d.replaces || !operationalKey.MatchString(key) && p.prunes(key+" of "+c.thing(), reason) {
			c.detail("%s: %s -> (default)", key, d.show(key, have[key], false))
			changes = append(changes, admin.ConfigChange{Key: key})
		}
	}
	return changes
}

func (p *planner) missingSecret(v value, err error) {
	if p.DryRun {
		p.note("missing, and needed to apply the files", v.source())
	} else {
		p.fail(v.position, "%v", err)
	}
}
