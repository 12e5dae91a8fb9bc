package auth

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// KerberosRules derive user names from Kerberos principals, as sasl.kerberos.principal.to.local.rules does in Kafka.
type KerberosRules struct {
	realm string // for DEFAULT
	rules []kerberosRule
}

type kerberosRule struct {
	text       string
	components int
	format     string
	filter     nameRule // zero for none, and likewise the next
	replace    nameRule
	isGlobal   bool
	changeCase func(string) string
}

var (
	kerberosSyntax    = regexp.MustCompile(`\ARULE:\[(\d{1,3}):([^\]]*)\](\(([^)]*)\))?(s/([^/]*)/([^/]*)/(g)?)?/?([LU]?)\z`)
	kerberosParameter = regexp.MustCompile(`\$\d*`)
)

// ParseKerberosRules parses rules, of which DEFAULT takes the principals of the given realm.
func ParseKerberosRules(texts []string, defaultRealm string) (KerberosRules, error) {
	all := KerberosRules{realm: defaultRealm}
	for _, text := range texts {
		r, err := parseKerberosRule(text)
		if err != nil {
			return all, fmt.Errorf("invalid rule %s: %w", text, err)
		}
		all.rules = append(all.rules, r)
	}
	return all, nil
}

func parseKerberosRule(text string) (r kerberosRule, err error) {
	if r.text = text; text == "DEFAULT" {
		return r, nil
	}
	m := kerberosSyntax.FindStringSubmatch(text)
	if m == nil {
		return r, errors.New("use DEFAULT or RULE:[n:format](pattern)s/from/to/, separated by commas")
	}
	r.components, _ = strconv.Atoi(m[1]) // they are digits
	r.format, r.isGlobal = m[2], m[8] != ""
	r.changeCase = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[m[9]]
	for _, parameter := range kerberosParameter.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(parameter[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("the format can have $0 to $%d, but not %s", r.components, parameter)
		}
	}
	if m[3] != "" {
		r.filter, err = newNameRule(m[4], "", "")
	}
	if m[5] != "" && err == nil {
		r.replace, err = newNameRule(m[6], m[7], "")
	}
	return r, err
}

// Apply returns a principal's user. Many realms have an admin who has nothing to do with this cluster, so only a rule that spells out
// that name can give it.
func (k KerberosRules) Apply(components []string, realm string) (string, error) {
	parameters := append([]string{realm}, components...)
	if len(components) == 0 || len(components) > 2 || strings.ContainsAny(strings.Join(parameters, ""), "/@") {
		return "", errors.New("a principal must have the form NAME@REALM or NAME/HOST@REALM")
	}
	for _, r := range k.rules {
		switch user, applies := r.apply(parameters, k.realm); {
		case !applies:
		case user == "" || strings.ContainsAny(user, "/@"):
			return "", fmt.Errorf("%s gives the name %.100q, which is empty, or has / or @", r.text, user)
		case user == AdminUser && !strings.Contains(r.text, AdminUser):
			return "", fmt.Errorf("%s would make it the built-in admin: if you want that, begin sasl.kerberos.principal.to.local.rules "+
				"with a rule such as RULE:[1:$1@$0](admin@%s)s/.*/admin/", r.text, realm)
		default:
			return user, nil
		}
	}
	return "", fmt.Errorf("no rule in sasl.kerberos.principal.to.local.rules applies to it; DEFAULT takes only the realm %q", k.realm)
}

func (r kerberosRule) apply(parameters []string, defaultRealm string) (user string, applies bool) {
	if r.text == "DEFAULT" {
		return parameters[1], parameters[0] == defaultRealm
	}
	if r.components != len(parameters)-1 {
		return "", false
	}
	user = kerberosParameter.ReplaceAllStringFunc(r.format, func(parameter string) string {
		n, _ := strconv.Atoi(parameter[1:]) // the parser has checked it
		return parameters[n]
	})
	if r.filter.whole != nil && !r.filter.whole.MatchString(user) {
		return "", false
	}
	if r.isGlobal {
		user = r.replace.replaceAll(user)
	} else if r.replace.pattern != nil {
		user = r.replace.replaceFirst(user)
	}
	if r.changeCase != nil {
		user = r.changeCase(user)
	}
	return user, true
}

func (r *nameRule) replaceFirst(name string) string {
	match := r.pattern.FindStringSubmatchIndex(name)
	if match == nil {
		return name
	}
	return name[:match[0]] + string(r.pattern.ExpandString(nil, r.replacement, name, match)) + name[match[1]:]
}
