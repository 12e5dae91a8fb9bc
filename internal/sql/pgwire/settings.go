package pgwire

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/plan"
)

// setting describes one of a session's.
type setting struct {
	name       string // as PostgreSQL spells it
	usual      string
	isReported bool // the client is told of each change
	// accept returns a value as SHOW gives it, or "" for one that would change answers in a way that Gregor cannot follow. It is nil if
	// the setting cannot be changed.
	accept  func(string) string
	allowed string // describes what it accepts, unless that is anything
}

// knownSettings is by the names in lower case.
var knownSettings = func() map[string]*setting {
	all := map[string]*setting{}
	for _, s := range []setting{
		{"TimeZone", "UTC", true, zoneName, "use a name such as 'Europe/Berlin' or 'UTC'"},
		{"search_path", `"$user", public`, false, anything, ""},
		{"statement_timeout", "0", false, timeoutText, "use milliseconds, or a value such as '30s'"},
		{plan.UpstreamSetting, "off", false, onOrOff, "use on or off"},
		{plan.ToleranceSetting, "none", false, oneOf("none", "all"), "use none or all"},
		{defaultIsolationSetting, isolationLevels[0], false, oneOf(isolationLevels...), "use " + strings.Join(isolationLevels, ", ")},
		{isolationSetting, "", false, oneOf(isolationLevels...), "use " + strings.Join(isolationLevels, ", ")},
		{"client_min_messages", "notice", false, oneOf(messageLevels...), "use notice, warning or error"},

		// Only some values give the answers that Gregor has.
		{"client_encoding", "UTF8", true, encodingName, "use UTF8"},
		{"DateStyle", "ISO, MDY", true, dateStyle, "use ISO"},
		{"extra_float_digits", "1", false, oneOf("1", "2", "3"), "use 1, 2 or 3, which all give the shortest exact text"},
		{"standard_conforming_strings", "on", true, onlyOn, "use on"},
		{"bytea_output", "hex", false, oneOf("hex"), "use hex"},
		{"role", "none", false, oneOf("none"), "log in as the other user"},
		{"default_transaction_read_only", "on", true, alwaysOn, "use on"},
		{"transaction_read_only", "on", false, alwaysOn, "use on"},

		// These change no answer.
		{"application_name", "", true, anything, ""},
		{"IntervalStyle", "postgres", true, oneOf("postgres", "postgres_verbose", "sql_standard", "iso_8601"), "use postgres"},
		{"jit", "off", false, onOrOff, "use on or off"},
		{"row_security", "on", false, onOrOff, "use on or off"},
		{"synchronous_commit", "on", false, anything, ""},
		{"work_mem", "4MB", false, anything, ""},
		{"lock_timeout", "0", false, anything, ""},
		{"idle_in_transaction_session_timeout", "0", false, anything, ""},
		{"idle_session_timeout", "0", false, anything, ""},

		{name: "server_version", isReported: true},
		{name: "server_version_num", usual: "150000"},
		{name: "server_encoding", usual: "UTF8", isReported: true},
		{name: "session_authorization", isReported: true},
		{name: "is_superuser", usual: "off", isReported: true},
		{name: "integer_datetimes", usual: "on", isReported: true},
		{name: "in_hot_standby", usual: "off", isReported: true},
		{name: "default_table_access_method", usual: "heap"},
		{name: "lc_collate", usual: "C"},
		{name: "lc_ctype", usual: "C.UTF-8"},
		{name: "max_connections", usual: strconv.Itoa(MaxConnections)},
		{name: "max_identifier_length", usual: "63"},
		{name: "max_index_keys", usual: "32"},
	} {
		all[strings.ToLower(s.name)] = &s
	}
	return all
}()

var (
	settingNames  = slices.Sorted(maps.Keys(knownSettings))
	messageLevels = strings.Fields("debug5 debug4 debug3 debug2 debug1 debug log notice warning error")
)

func anything(text string) string { return text }

func oneOf(choices ...string) func(string) string {
	return func(text string) string {
		if text = strings.ToLower(text); slices.Contains(choices, text) {
			return text
		}
		return ""
	}
}

func onOrOff(text string) string {
	switch strings.ToLower(text) {
	case "on", "true", "yes", "1", "t":
		return "on"
	case "off", "false", "no", "0", "f":
		return "off"
	}
	return ""
}

func onlyOn(text string) string { return oneOf("on")(onOrOff(text)) }

// alwaysOn lets a pool ask for writes, which are then refused one by one.
func alwaysOn(text string) string { return strings.Replace(onOrOff(text), "off", "on", 1) }

// encodingName accepts SQL_ASCII, which asks for no conversion.
func encodingName(text string) string {
	switch strings.ToUpper(strings.NewReplacer("-", "", "_", "", "'", "").Replace(text)) {
	case "UTF8", "UNICODE":
		return "UTF8"
	case "SQLASCII":
		return "SQL_ASCII"
	}
	return ""
}

var isoStyle = regexp.MustCompile(`^ISO(?: *, *(MDY|DMY|YMD))?$`)

// dateStyle accepts any order, since a date with the year last is never read.
func dateStyle(text string) string {
	if match := isoStyle.FindStringSubmatch(strings.ToUpper(text)); match != nil {
		return "ISO, " + cmp.Or(match[1], "MDY")
	}
	return ""
}

func timeoutText(text string) string {
	if _, isValid := parseTimeout(text); isValid {
		return text
	}
	return ""
}

func parseTimeout(text string) (_ time.Duration, isValid bool) {
	if millis, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(millis) * time.Millisecond, true
	}
	d, err := timetext.ParseDuration(text)
	return d, err == nil && d >= 0
}

func zoneName(text string) string {
	if zone := parseZone(text); zone != nil {
		return zone.String()
	}
	return ""
}

var (
	// posixZone counts hours to the west, as in GMT-02:00, which pgJDBC sends for a zone that is two hours ahead.
	posixZone = regexp.MustCompile(`^(?i:UTC|GMT|<[-+\d:]+>)?([-+]?)(\d\d?)(?::([0-5]\d))?$`)
	hoursEast = regexp.MustCompile(`^[-+]?\d+(\.\d+)?$`)
)

// parseZone returns nil for an unknown one.
func parseZone(text string) *time.Location {
	if hoursEast.MatchString(text) { // only a plain number counts to the east
		east, err := time.ParseDuration(text + "h")
		if err != nil || east.Abs() >= 16*time.Hour || east%time.Minute != 0 {
			return nil
		}
		return time.FixedZone("<"+offsetText(east)+">"+offsetText(-east), int(east.Seconds()))
	}
	if match := posixZone.FindStringSubmatch(text); match != nil {
		west, _ := time.ParseDuration(match[1] + match[2] + "h" + cmp.Or(match[3], "0") + "m") // the pattern allows no error
		if west.Abs() >= 16*time.Hour {
			return nil
		}
		return time.FixedZone(strings.ToUpper(text), -int(west.Seconds()))
	}
	if text == "" || text == "Local" {
		return nil
	}
	for _, name := range []string{text, strings.ToUpper(text), wordStart.ReplaceAllStringFunc(strings.ToLower(text), strings.ToUpper)} {
		if zone, err := time.LoadLocation(name); err == nil {
			return zone
		}
	}
	return nil
}

// offsetText is +05 or -03:30.
func offsetText(d time.Duration) string {
	return strings.TrimSuffix(time.Time{}.In(time.FixedZone("", int(d.Seconds()))).Format("-07:00"), ":00")
}

// wordStart finds the capitals of a zone's name, whose case PostgreSQL ignores.
var wordStart = regexp.MustCompile(`(^|[/_-])[a-z]`)

// settings has the values of a session. Its maps never change, so a transaction can keep a copy for its rollback.
type settings struct {
	values, local map[string]string // local ones end with the transaction
	zone          *time.Location
}

// get takes a name in lower case.
func (s settings) get(name string) string {
	if text, isSet := s.local[name]; isSet {
		return text
	} else if text, isSet := s.values[name]; isSet {
		return text
	}
	return knownSettings[name].usual
}

func (s settings) with(name, text string, isLocal bool) settings {
	values, local := map[string]string{}, map[string]string{}
	maps.Copy(values, s.values)
	maps.Copy(local, s.local)
	if text = strings.Clone(text); isLocal {
		local[name] = text
	} else {
		values[name] = text
		delete(local, name)
	}
	if s.values, s.local = values, local; name == "timezone" {
		s.zone = parseZone(text)
	}
	return s
}

func (s settings) withoutLocal() settings {
	_, hasZone := s.local["timezone"]
	if s.local = nil; hasZone {
		s.zone = parseZone(s.get("timezone"))
	}
	return s
}

func (s settings) timeout() time.Duration {
	d, _ := parseTimeout(s.get("statement_timeout")) // it has been accepted
	return d
}

// searchesPublic reports whether a name without a schema can be a topic.
func (s settings) searchesPublic() bool {
	names, _ := pglex.All(s.get("search_path")) // PostgreSQL too skips what names no schema
	return slices.ContainsFunc(names, func(t pglex.Token) bool { return t.IsName() && t.Text == "public" })
}
