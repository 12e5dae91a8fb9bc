package config

import "strings"

// A release may begin to apply a dynamic broker config that earlier releases stored and ignored. The stored value has never
// been tried, so an upgrade must not bring it into effect. It is dormant until a client sets it again, which confirms it.
// See metadata.Image.AppliedConfigs.

// onceIgnored lists the dynamic broker keys that an earlier release ignored, with or without a listener's prefix. The function
// returns the value that such a release applied in the place of a stored one. It is nil if the release applied none.
var onceIgnored = map[string]func(stored string) string{
	"log.cleaner.dedupe.buffer.size":      nil,
	"log.cleaner.io.buffer.load.factor":   nil,
	"log.cleaner.io.max.bytes.per.second": nil,
	"log.cleaner.threads":                 atMostOne,
	"num.replica.fetchers":                nil,
	MaxConnections:                        nil,
	MaxConnectionRate:                     nil,
	MaxConnectionsPerIP:                   nil,
	ConnectionOverrides:                   nil,
	policyConfigs:                         nil,
	policyExempt:                          nil,
	policyNames:                           nil,
	policyPartitions:                      nil,
	policyReplicas:                        nil,
}

func atMostOne(number string) string {
	if (&Key{Type: Int}).Canonical(number) == "0" {
		return "0"
	}
	return "1"
}

// Dormant is the consequence that nodes report for a dormant value. Package diagnose recognizes it by this text.
const Dormant = "an earlier version stored the value without applying it, so it takes effect only when you set it again"

// NeedsConfirmation reports whether a dynamic value of a broker key can be dormant.
func NeedsConfirmation(name string) bool {
	_, key := SplitListenerKey(name)
	_, listed := onceIgnored[key]
	return listed
}

// WhileDormant returns what applies in the place of a dormant value. ok is false if the key counts as not set.
func WhileDormant(name, stored string) (value string, ok bool) {
	_, key := SplitListenerKey(name)
	if earlier := onceIgnored[key]; earlier != nil {
		return earlier(stored), true
	}
	return "", false
}

// DormantChange returns Dormant if a stored value waits for its confirmation and would change something, and otherwise "".
// l has the applied values of the layer that stores it, and of those below.
func (l Layers) DormantChange(name, stored string) string {
	if !NeedsConfirmation(name) {
		return ""
	}
	k := StoredKey(name)
	applied := l.Values(k, false)[0]
	followsSituation := applied.Source == FromDefault && situational[name]
	if followsSituation || k.Canonical(applied.Value) != k.Canonical(stored) {
		return Dormant
	}
	return ""
}

// IsFixedTLS reports whether a key shapes a listener's TLS, which no dynamic value does.
func IsFixedTLS(k *Key) bool {
	return strings.HasPrefix(k.Name, "ssl.") && !k.Ignored && k.Consequence != "" && k.Consequence != harmless
}
