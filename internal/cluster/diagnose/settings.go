package diagnose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ignoredSettings reports the settings that have no effect although a user would expect one. It returns one problem for
// each node that ignores settings of its own, and one for each setting that is stored for the whole cluster.
func (s *Snapshot) ignoredSettings() (problems []*Problem) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		var own []wire.IgnoredSetting
		for _, setting := range n.Health.Ignored {
			if setting.Scope == wire.AtStart || setting.Scope == wire.OfBroker {
				own = append(own, setting)
			} else if p := s.ignoredInCluster(setting); p != nil &&
				!slices.ContainsFunc(problems, func(other *Problem) bool { return other.ID == p.ID }) {
				problems = append(problems, p)
			}
		}
		if len(own) > 0 {
			problems = append(problems, s.ignoredByNode(n, own))
		}
	}
	return problems
}

func (s *Snapshot) ignoredByNode(n *Node, settings []wire.IgnoredSetting) *Problem {
	var keys, causes, static, dynamic, dormant, kept []string
	for _, one := range settings {
		if !slices.Contains(keys, one.Key) {
			keys, causes = append(keys, one.Key), append(causes, one.Key+": "+one.Consequence+".")
		}
		if one.Consequence == config.Dormant {
			dormant = append(dormant, one.Key)
		}
		if one.Scope == wire.AtStart {
			static = append(static, one.Key)
		} else if applied, ok := appliedInstead(one); ok {
			kept = append(kept, applied)
		} else {
			dynamic = append(dynamic, one.Key)
		}
	}
	p := s.problem("node_ignores_settings", Warning, NodeSubject(n.ID), fmt.Sprintf("Node %d ", n.ID),
		"ignores "+Names(keys), "")
	p.Cause = strings.Join(causes, " ")
	if len(dormant) > 0 {
		p.remedy(setAgain(dormant, "--broker", strconv.Itoa(int(n.ID))))
	}
	if len(kept) > 0 {
		p.remedy(keepApplied(kept, "--broker", strconv.Itoa(int(n.ID))))
	}
	if len(static) > 0 {
		p.remedy(Remedy{Text: "Check that you can do without, remove " + Names(static) +
			" from the node's configuration, and restart the node."})
	}
	if len(dynamic) > 0 {
		p.remedy(Remedy{Text: "Move those that you need to the startup configuration, and remove the node's dynamic configs.",
			Command: Command(append([]string{"config", "unset", "--broker", strconv.Itoa(int(n.ID))}, dynamic...)...)})
	}
	return p
}

// ignoredInCluster returns nil if the setting concerns only topics that the snapshot does not have, or if a newer
// node has reported it with an unknown scope.
func (s *Snapshot) ignoredInCluster(setting wire.IgnoredSetting) *Problem {
	names, unset := slices.Clone(setting.Names), []string{"config", "unset"}
	if setting.Scope == wire.OfTopics { // the user may not be allowed to see all topics
		names = slices.DeleteFunc(names, func(name string) bool { return s.Topic(name) == nil })
	}
	where := "all nodes"
	switch {
	case setting.Scope == wire.OfAllBrokers:
		unset = append(unset, "--broker-defaults")
	case len(names) == 0:
		return nil
	case setting.Scope == wire.OfACLs:
		return s.unmatchedACLs(setting)
	case setting.Scope == wire.OfWildcardGroup:
		return s.wildcardGroup(setting)
	case setting.Scope == wire.OfGroupRules:
		return s.ignoredGroups(setting)
	case setting.Scope == wire.OfTopics, setting.Scope == wire.OfGroups:
		where, unset = string(setting.Scope)+" "+names[0], append(unset, "--"+string(setting.Scope), names[0])
		if setting.Count > 1 {
			where += " and " + Number(setting.Count-1) + " more"
		}
	default:
		return nil
	}
	p := s.problem("setting_ignored/"+string(setting.Scope)+"/"+setting.Key, Warning, Subject{"cluster", ""},
		setting.Key+" ", "has no effect", "")
	p.Kind, p.Cause = "setting_ignored", "It is set for "+where+", but "+setting.Consequence+"."
	if setting.Consequence == config.Dormant {
		p.remedy(setAgain([]string{setting.Key}, "--broker-defaults"))
	}
	if applied, ok := appliedInstead(setting); ok {
		p.remedy(keepApplied([]string{applied}, "--broker-defaults"))
		return p
	}
	p.remedy(Remedy{Text: "Check that you can do without, and remove the setting.", Command: Command(append(unset, setting.Key)...)})
	return p
}

// appliedInstead returns KEY=VALUE if a dormant config stands for another value. Removing it would then change what applies.
func appliedInstead(setting wire.IgnoredSetting) (assignment string, ok bool) {
	value, ok := config.WhileDormant(setting.Key, "")
	return setting.Key + "=" + value, ok && setting.Consequence == config.Dormant
}

func keepApplied(assignments []string, flags ...string) Remedy {
	return Remedy{Text: "Or store the value that applies in its place.",
		Command: Command(slices.Concat([]string{"config", "set"}, flags, assignments)...)}
}

// setAgain returns the remedy for dormant configs. It cannot name their values, which a user of the status may not be allowed
// to read.
func setAgain(keys []string, flags ...string) Remedy {
	return Remedy{Text: `Check the stored value. To apply it, repeat it with "gregor config set" when all nodes are upgraded.`,
		Command: Command(slices.Concat([]string{"config", "get"}, flags, keys)...)}
}

func (s *Snapshot) unmatchedACLs(setting wire.IgnoredSetting) *Problem {
	p := s.problem("acl_never_matches", Warning, Subject{"cluster", ""}, Count(setting.Count, "ACL")+" ",
		Verb(setting.Count, "never matches", "never match"), "")
	p.Cause = "Nodes compare only the addresses of clients, so an ACL for the host " + Clip(strings.Join(setting.Names, " or "), 300) +
		" neither allows nor denies anything."
	p.remedy(Remedy{Text: "Create the ACL with an IP address or a network as its host, and delete the one with the name."})
	return p
}
