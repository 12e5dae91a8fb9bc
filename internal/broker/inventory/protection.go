package inventory

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ProtectionKeys are the broker configs that decide who a client is, and what it may do. A link copies none of them.
var ProtectionKeys = append([]string{"allow.everyone.if.no.acl.found", "alter.config.policy.class.name", "authorizer.class.name",
	"create.topic.policy.class.name", "principal.builder.class", "sasl.kerberos.principal.to.local.rules", "ssl.principal.mapping.rules",
	"super.users"}, config.PolicyKeys...)

// Hidden stands for a value that is set, and that the source does not show. Kafka hides those of its authorizer.
const Hidden = "(hidden)"

// CompareProtection returns the differences in ProtectionKeys. there lacks those that the source has not set.
func CompareProtection(there map[string]string, here config.Layers) (all []wire.Difference) {
	for _, name := range ProtectionKeys {
		key := config.BrokerKey(name)
		theirs, ours := cmp.Or(there[name], key.Default), here.String(name)
		d := wire.Difference{Kind: NodeSetting, Name: name, There: theirs, Here: cmp.Or(ours, None), Effect: wire.Weakens,
			Remedy: "restart each node with --set " + shellWord(name+"="+theirs)}
		switch {
		case theirs == "" || Same(key, theirs, ours) || name == "authorizer.class.name" && ours != "":
			continue
		case (name == "super.users" || theirs == "true") && here.String("authorizer.class.name") == "":
			continue // nobody is denied here
		case theirs == Hidden:
			d.Effect, d.Remedy = wire.Differs, "compare it with the source's server.properties"
		case name == "authorizer.class.name":
			d.Remedy = command("cluster", "secure")
		case name == config.PolicyMessage:
			d.Effect, d.Remedy = wire.Differs, command("config", "set", "--broker-defaults", name+"="+theirs)
		case slices.Contains(config.PolicyKeys, name):
			d.Remedy = command("config", "set", "--broker-defaults", name+"="+theirs)
		case key.Unsupported:
			d.Remedy = strings.TrimSuffix(strings.TrimPrefix(key.Doc, "Not supported: "), ".")
		case name == "super.users" || theirs == "true":
			d.Effect, d.Remedy = wire.Differs, "clients that rely on it are denied here: grant their rights with "+command("user", "allow")
		}
		all = append(all, d)
	}
	return all
}
