package apply

// Programs create topics that no file names, and a prune must not delete those. A cluster does not record a topic's owner,
// so much of the evidence is names. A wrong guess only keeps a topic, and the plan says so.

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

const (
	internal     = "internal"
	schemasTopic = "_schemas"
)

var (
	internalTopic = regexp.MustCompile(`^(__|_schemas$|_connect-|_confluent)`)
	connectTopic  = regexp.MustCompile(`(^|[._-])connect([._-].*)?[._-](configs?|offsets?|status(es)?)$`)
	mirrorTopic   = regexp.MustCompile(`^mm2-.*\.internal$|\.checkpoints\.internal$`)
	topicOption   = regexp.MustCompile(`(^|\.)topics?(\.name)?$`)
)

func (t *liveTopic) isInternal() bool { return t.Internal || internalTopic.MatchString(t.Name) }

// topicCreators returns, for each topic that a program has to create itself, the reason. After an error, some are missing.
func (s *state) topicCreators() (map[string]string, error) {
	topics, unread := s.topics()
	links, noLinks := s.links()
	broker, noBroker := s.brokerConfigs()
	audit := broker["audit.topic"].Value
	creators := map[string]string{}
	for name, t := range topics {
		switch {
		case t.isInternal():
			creators[name] = internal
		case audit != nil && name == *audit:
			creators[name] = "takes the audit log"
		case links[name] != nil && !links[name].open:
			creators[name] = links[name].reason()
		case t.own.text(config.Restoring) == "true":
			creators[name] = "being restored"
		case connectTopic.MatchString(name), mirrorTopic.MatchString(name):
			creators[name] = "named like the state of Connect"
		case streamsapp.LooksInternal(name):
			creators[name] = "named like the state of a stream application"
		}
	}
	if err := cmp.Or(unread, noLinks, noBroker); err != nil {
		return creators, fmt.Errorf("cannot tell which topics belong to links or to the cluster: %w", err)
	}
	return creators, nil
}

// topicOwners returns, for each topic that a prune keeps, the reason.
func (p *planner) topicOwners() (map[string]string, error) {
	if !p.Prune {
		return nil, nil
	}
	owners, err := p.topicCreators()
	if err != nil {
		return nil, err
	}
	topics, _ := p.topics() // topicCreators has read both
	links, _ := p.links()
	for _, name := range p.spec.UnmanagedTopics {
		owners[name] = cmp.Or(owners[name], "in unmanaged-topics")
	}
	for name, t := range topics {
		switch {
		case owners[name] != "":
		case links[name] != nil:
			owners[name] = links[name].reason()
		case t.unread != nil:
			owners[name] = "its configs could not be read"
		case strings.HasPrefix(name, "_"):
			owners[name] = "named like an internal topic"
		case t.own.text(config.AcceptsDeadLetters) == "true":
			owners[name] = "takes dead letters"
		}
	}
	if err := p.addConnectorTopics(owners, topics); err != nil {
		return nil, fmt.Errorf("cannot tell which topics the connectors use: %w", err)
	}
	return owners, nil
}

// addConnectorTopics adds the topics of the connectors that exist after the plan.
func (p *planner) addConnectorTopics(owners map[string]string, topics map[string]*liveTopic) error {
	claim := func(connector string, names []string) {
		for _, name := range names {
			owners[name] = cmp.Or(owners[name], "the connector "+connector+" uses it")
		}
	}
	declared := map[string]bool{}
	for _, c := range p.wantedConnectors() {
		declared[c.Name] = true
		if c.query != nil {
			claim(c.Name, append([]string{c.query.Output}, c.query.Inputs...))
		}
		for key, v := range c.Config {
			claim(c.Name, topicsIn(key, v.text, topics))
		}
	}
	if !p.usesConnect() {
		return nil
	}
	live, err := p.connectors()
	for _, name := range sortedKeys(live) {
		prunesOthers := p.manages(live[name]) && selected(p.Only, "connectors")
		if prunesOthers && !declared[name] {
			continue
		}
		var used map[string]struct{ Topics []string }
		if err := p.Connect(p.ctx, http.MethodGet, connectorPath(name)+"/topics", nil, &used); err != nil {
			return err
		}
		claim(name, used[name].Topics)
		for key, text := range live[name].Info.Config {
			if !prunesOthers { // otherwise, the files replace this config
				claim(name, topicsIn(key, *text, topics))
			}
		}
	}
	return err
}

// topicsIn returns the topics that an option of a connector names.
func topicsIn(key, text string, topics map[string]*liveTopic) (names []string) {
	switch {
	case topicOption.MatchString(key):
		return config.SplitList(text)
	case key == "topic.prefix" && text != "":
		text = regexp.QuoteMeta(text) + ".*"
	case key != "topics.regex":
		return nil
	}
	pattern, err := regexp.Compile("^(?:" + text + ")$")
	for name := range topics {
		if err != nil || pattern.MatchString(name) { // a pattern that only Java understands may match any topic
			names = append(names, name)
		}
	}
	return names
}

// checkLinkedACLs refuses to prune ACLs while a link may have copied them. To keep them instead would leave a permission
// that was revoked in the files.
func (p *planner) checkLinkedACLs(extra []auth.ACL) error {
	if len(extra) == 0 || p.Force {
		return nil
	}
	links, err := p.links()
	for _, topic := range sortedKeys(links) {
		if links[topic].NoACLs {
			continue
		}
		var texts []string
		for _, a := range extra {
			texts = append(texts, describeACL(a)+" for "+a.Principal)
		}
		return fmt.Errorf("the link %s may have copied these: %s; add them to the files, or add --force to delete them",
			links[topic].Name, someOf(texts))
	}
	return err
}

// linkedConfigs returns why a prune keeps the configs of a topic that the files do not name, or "". A link sets the source's
// defaults on its topics, so files that fit the source lack them.
func (p *planner) linkedConfigs(topic string) (string, error) {
	if !p.Prune {
		return "", nil
	}
	links, err := p.links()
	if link := links[topic]; link != nil {
		return link.reason(), err
	}
	return "", err
}

// linkedGroupConfigs returns why a prune keeps the configs of all groups, or "".
func (p *planner) linkedGroupConfigs() (string, error) {
	if !p.Prune {
		return "", nil
	}
	links, err := p.links()
	if len(links) == 0 {
		return "", err
	}
	return "the link " + links[sortedKeys(links)[0]].Name + " may have copied it", err
}

// linkedSchemas returns why a prune keeps all subjects, or "".
func (p *planner) linkedSchemas() (string, error) {
	if !p.Prune {
		return "", nil
	}
	links, err := p.links()
	if link := links[schemasTopic]; link != nil {
		return link.reason(), err
	}
	return "", err
}
