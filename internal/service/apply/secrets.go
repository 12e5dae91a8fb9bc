package apply

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// hiddenText stands for a secret in plans and errors.
const hiddenText = "(secret)"

const secretWords = `passw(or)?d|passphrase|pwd|secret|token|credentials?|authorization|(api|access|private|account)[._-]?key`

var (
	secretKey = regexp.MustCompile(`(?i)password|secret|\.salt\.|(` + secretWords +
		`|jaas\.config|user[.-]info|keystore\.key|sslkey|keyfile|credentials\.json|\.pass|headers|headers\.additional)$`)
	// secretPart captures a secret inside a value: in a URL, a connection string, a header or a private key.
	secretPart = regexp.MustCompile(`(?i)://[^/:@\s]*:(\S+)@|://([^/@\s]+)@|thin:\w+/(\S+)@|^\w+:(\S+)@\w+\(` +
		`|(?:` + secretWords + `|[?&](?:sig|signature|key|code))\w*["']?\s*[=:]\s*["']?(?:bearer |basic )?([^\s&;"']+)` +
		`|\bbearer (\S+)|(?:hooks\.[^/\s]+|/webhook\w*)/(\S+)|PRIVATE KEY-----([^-]+)`)
	// notSecret matches values that reveal nothing: a switch, or a placeholder that a Connect worker resolves.
	notSecret = regexp.MustCompile(`^(|true|false|\$\{\w+:[^}]*\})$`)
)

// looksSecret reports whether a config seems to hold a secret, judging by its key and its value.
func looksSecret(key, text string) bool {
	return !notSecret.MatchString(text) && (secretKey.MatchString(key) || secretPart.MatchString(text))
}

// SecretPatterns returns the regular expressions that match the key and the value of a config with a secret. They ignore case, and
// JavaScript understands them too.
func SecretPatterns() (key, value string) {
	const flags = "(?i)"
	return strings.TrimPrefix(secretKey.String(), flags), strings.TrimPrefix(secretPart.String(), flags)
}

var (
	usualName   = regexp.MustCompile(`^[a-z\d]+(-[a-z\d]+)* [a-z\d]+(\.[a-z\d]+)*$`)
	nonVariable = regexp.MustCompile(`\W`)
)

// secretReference returns what an export has in place of a secret. Unusual names get a hash, so that the users a.b and
// a-b do not share a variable.
func secretReference(kind, name, key string) value {
	variable := strings.ToUpper(nonVariable.ReplaceAllString(kind+"_"+name+"__"+key, "_"))
	if !usualName.MatchString(name + " " + key) {
		hash := sha256.Sum256([]byte(name + "\x00" + key))
		variable += fmt.Sprintf("__%X", hash[:4])
	}
	return value{env: variable}
}

// secrets are texts that no error may repeat. Servers quote the values that they refuse.
type secrets []string

func (s *secrets) add(text string) {
	quoted := strconv.Quote(text)
	*s = append(*s, text, quoted[1:len(quoted)-1], strings.TrimSpace(text))
	for _, match := range secretPart.FindAllStringSubmatch(text, -1) {
		*s = append(*s, match[1:]...)
	}
}

// redact returns an error without the secrets.
func (s secrets) redact(err error) error {
	if err == nil {
		return nil
	}
	var pairs []string
	for _, secret := range slices.SortedFunc(slices.Values(s), func(a, b string) int { return len(b) - len(a) }) {
		if secret != "" && strings.Contains(err.Error(), secret) {
			pairs = append(pairs, secret, hiddenText)
		}
	}
	if pairs == nil {
		return err
	}
	return errors.New(strings.NewReplacer(pairs...).Replace(err.Error()))
}

// redactLimits removes the secrets from texts that quote a config as KEY=VALUE.
func (s secrets) redactLimits(texts []string) {
	for i := range texts {
		for _, secret := range s {
			texts[i] = strings.ReplaceAll(texts[i], "="+secret+" ", "="+hiddenText+" ")
		}
	}
}
