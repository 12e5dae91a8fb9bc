# Functions for output and comparisons. Sourced by test/compat/run.

step() { echo "--- $*"; }

die() {
	echo "FAILED: $*"
	touch "$WORK/failed"
	[ -n "${GO_ON:-}" ] || exit 1
}

# skip REASON ends a case that does not apply to this broker or machine.
skip() {
	echo "SKIP: $*"
	exit 77
}

# is GOT WANT [WHAT] compares two strings.
is() { [ "$1" = "$2" ] || die "${3:-output}: got '$1', want '$2'"; }

# has TEXT PATTERN checks that a line of the text matches an extended regular expression. hasnt checks that none does.
has() { grep -qE -- "$2" <<<"$1" || die "no line matches '$2':
$1"; }
hasnt() { ! grep -qE -- "$2" <<<"$1" || die "a line matches '$2':
$1"; }

# same FILE FILE compares two files.
same() { cmp "$1" "$2" || die "$1 and $2 differ"; }

# quick A B prints A if QUICK=1 is set, and B otherwise.
quick() { [ -n "$QUICK" ] && echo "$1" || echo "$2"; }

# text FILE BYTES creates a file of at least that size, from Go's source code. It has no empty lines, because most tools
# produce no record for an empty line.
text() {
	local all=$CACHE/text/all
	if [ ! -s "$all" ]; then
		mkdir -p "$CACHE/text"
		find "$(go env GOROOT)/src" -type f -name '*.go' -size -200k -print0 | LC_ALL=C sort -z | xargs -0 cat | tr -d '\000\r' |
			LC_ALL=C grep -a . >"$all.$$"
		mv "$all.$$" "$all"
	fi
	while [ "$(stat -c %s "$1" 2>/dev/null || echo 0)" -lt "$2" ]; do cat "$all" >>"$1"; done
	head -c "$2" "$1" >"$1.cut"
	tail -c +"$(($2 + 1))" "$1" | sed -n 1p >>"$1.cut"
	mv "$1.cut" "$1"
}
