package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// LoginModule is an entry of a JAAS configuration.
type LoginModule struct {
	Class   string
	Options map[string]string
}

// Is reports whether the module's class has the given name, in any package.
func (m LoginModule) Is(name string) bool {
	return m.Class == name || strings.HasSuffix(m.Class, "."+name)
}

// ParseJAAS parses the value of sasl.jaas.config: entries such as `Class required name="value";`. Its errors do not
// quote the text, which holds passwords.
func ParseJAAS(text string) ([]LoginModule, error) {
	p := &jaasParser{rest: text}
	modules := p.modules("")
	return modules, p.err
}

// ParseJAASFile parses a file for java.security.auth.login.config. It returns the entries by the name of their
// section, such as KafkaServer.
func ParseJAASFile(text string) (map[string][]LoginModule, error) {
	p, sections := &jaasParser{rest: text}, map[string][]LoginModule{}
	for !p.at("") {
		name := p.word("the name of a section", false)
		p.expect("{", "after the name of a section")
		sections[name] = p.modules("}")
		p.expect("}", "at the end of a section")
		p.accept(";")
	}
	return sections, p.err
}

// jaasParser splits text as java.io.StreamTokenizer does. After an error, it is at the end of the text.
type jaasParser struct {
	rest string
	err  error
}

func (p *jaasParser) fail(err error) {
	if p.rest = ""; p.err == nil {
		p.err = err
	}
}

func (p *jaasParser) modules(end string) (all []LoginModule) {
	for !p.at(end) && !p.at("") {
		m := LoginModule{Class: p.word("a login module", false), Options: map[string]string{}}
		switch strings.ToLower(p.word("\"required\" after the login module", false)) {
		case "required", "requisite", "sufficient", "optional":
		default:
			p.fail(errors.New("\"required\" is missing after the login module"))
		}
		for !p.accept(";") && !p.at(end) && !p.at("") {
			name := p.word("the name of an option", false)
			p.expect("=", "after the name of an option; put quotes around a value with spaces")
			m.Options[name] = p.word("the value of an option", true)
		}
		all = append(all, m)
	}
	return all
}

// at skips white space and comments, and reports whether the symbol follows. "" stands for the end.
func (p *jaasParser) at(symbol string) bool {
	for {
		switch p.rest = strings.TrimSpace(p.rest); {
		case strings.HasPrefix(p.rest, "/*"):
			_, p.rest, _ = strings.Cut(p.rest[2:], "*/")
		case strings.HasPrefix(p.rest, "//"):
			p.rest = strings.TrimLeftFunc(p.rest, func(r rune) bool { return r != '\n' && r != '\r' })
		default:
			return strings.HasPrefix(p.rest, symbol) && (symbol != "" || p.rest == "")
		}
	}
}

func (p *jaasParser) accept(symbol string) (ok bool) {
	if p.at(symbol) {
		p.rest, ok = p.rest[len(symbol):], true
	}
	return ok
}

func (p *jaasParser) expect(symbol, where string) {
	if !p.accept(symbol) {
		p.fail(fmt.Errorf("%q is missing %s", symbol, where))
	}
}

// word returns a word or a quoted string. Unlike Java, it allows symbols in a value without quotes.
func (p *jaasParser) word(what string, value bool) string {
	if p.at(`"`) || p.at("'") {
		return p.quoted()
	}
	if !value && strings.HasPrefix(p.rest, "# ") {
		p.fail(errors.New("a comment begins with //, and not with #"))
	}
	if strings.HasPrefix(p.rest, "“") || strings.HasPrefix(p.rest, "‘") {
		p.fail(errors.New("replace the typographic quotes with \""))
	}
	ends := " \t\r\n\f;\"={}"
	if value {
		ends = " \t\r\n\f;\""
	}
	end := strings.IndexAny(p.rest, ends)
	if end < 0 {
		end = len(p.rest)
	}
	word, _, _ := strings.Cut(p.rest[:end], "/*")
	if !value {
		word, _, _ = strings.Cut(word, "//")
	}
	if p.rest = p.rest[len(word):]; word == "" {
		p.fail(fmt.Errorf("%s is missing", what))
	}
	return word
}

func (p *jaasParser) quoted() string {
	var b strings.Builder
	for text, i := p.rest, 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == text[0]:
			p.rest = text[i+1:]
			return b.String()
		case c == '\\' && i+1 < len(text):
			i += unescapeJAAS(&b, text[i+1:])
		default:
			b.WriteByte(c)
		}
	}
	p.fail(errors.New("a closing quote is missing"))
	return ""
}

// unescapeJAAS writes the character for the text after a backslash, and returns how many bytes it has used.
func unescapeJAAS(b *strings.Builder, text string) int {
	for digits := min(3, len(text)); digits > 0; digits-- {
		if n, err := strconv.ParseUint(text[:digits], 8, 8); err == nil {
			b.WriteRune(rune(n))
			return digits
		}
	}
	if i := strings.IndexByte("abfnrtv", text[0]); i >= 0 {
		b.WriteByte("\a\b\f\n\r\t\v"[i])
	} else {
		b.WriteByte(text[0])
	}
	return 1
}

// NeedsNothing reports whether a broker's login modules only enable what Gregor does anyway: checking SCRAM passwords
// against the cluster's users. Other modules list users or name a Java class that checks them.
func NeedsNothing(modules []LoginModule) bool {
	for _, m := range modules {
		if !m.Is("ScramLoginModule") {
			return false
		}
	}
	return true
}

func onlyScram(text string) bool {
	modules, err := ParseJAAS(text)
	return err == nil && len(modules) > 0 && NeedsNothing(modules)
}

// The keys for Kerberos. The files are system properties in Kafka.
const (
	KerberosService = "sasl.kerberos.service.name"
	KerberosRules   = "sasl.kerberos.principal.to.local.rules"
	JAASFile        = "java.security.auth.login.config"
	RealmsFile      = "java.security.krb5.conf"
)

// KerberosModule is the class of the login module for Kerberos.
const KerberosModule = "Krb5LoginModule"

// DecodeJAASFile is ParseJAASFile for a file in any usual encoding.
func DecodeJAASFile(data []byte) (map[string][]LoginModule, error) {
	text, err := textfile.DecodeLatin1(data)
	if err != nil {
		return nil, err
	}
	return ParseJAASFile(text)
}

func isKerberosLogin(name, value string) bool {
	isPlace := name == "sasl.jaas.config" || strings.HasPrefix(name, listenerPrefix) && strings.HasSuffix(name, ".gssapi.sasl.jaas.config")
	return isPlace && strings.Contains(value, KerberosModule)
}

// IsKerberosLogin reports whether a setting can name a keytab.
func (s Static) IsKerberosLogin(name string) bool {
	return isKerberosLogin(name, s[name]) || name == JAASFile && s[name] != ""
}

// UsesKerberos reports whether any setting asks for it.
func (s Static) UsesKerberos() bool {
	return s[KerberosService] != "" || slices.ContainsFunc(slices.Sorted(maps.Keys(s)), s.IsKerberosLogin)
}
