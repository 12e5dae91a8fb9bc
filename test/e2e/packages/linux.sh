# The checks for archives, Linux packages and the systemd unit. The script "run" runs them.

check_archive() {
	(cd "$packages" && sha256sum --quiet --check SHA256SUMS)
	tar -C "$work" --strip-components=1 -xzf "$packages"/gregor-*-linux-"$arch".tar.gz
	has "--partitions NUMBER" man -l "$work/man/gregor-topic-create.1"
	bash -n "$work/completions/gregor.bash"
	zsh -n "$work/completions/gregor.zsh"
	has pkg:golang/github.com/twmb/franz-go@v jq -r '.components[].purl' "$work/sbom.cdx.json"
	has "Syntax OK" ruby -c "$packages/gregor.rb"
	has "$(sha256sum "$packages"/gregor-*-linux-"$arch".tar.gz | cut -d' ' -f1)" cat "$packages/gregor.rb"
	"$work/gregor" start 2>"$work/node.log" &
	round_trip "$work/gregor"
}

# new_root makes $root a copy of a minimal Debian system.
new_root() {
	root=$work/root
	cp -a "$cache/debian" "$root"
	mount -t proc proc "$root/proc"
}

install_deb() {
	cp "$packages"/gregor-*-linux-"$arch".deb "$root/tmp/gregor.deb"
	chroot "$root" dpkg -i /tmp/gregor.deb >>"$work/dpkg.log" 2>&1
}

# start_service [WRAPPER…] runs the installed unit's command with its user and environment, as systemd would. It waits
# until the node reports that it is ready, and sets $service to the process id.
start_service() {
	local unit=$root/lib/systemd/system/gregor.service user
	setting() { sed -n "s/^$1=//p" "$unit"; }
	user=$(setting User)
	chroot "$root" install -d -o "$user" -g "$(setting Group)" -m "$(setting StateDirectoryMode)" \
		"/var/lib/$(setting StateDirectory)"
	rm -f "$root/run/notify" "$work/notified"
	(umask 0 && exec ruby -rsocket -e 's = Socket.new(:UNIX, :DGRAM); s.bind(Addrinfo.unix(ARGV[0])); print s.recv(99)' \
		"$root/run/notify" >"$work/notified") &
	eventually test -S "$root/run/notify"
	"$@" chroot --userspec="$user" "$root" env -i PATH=/usr/bin NOTIFY_SOCKET=/run/notify $(setting Environment) \
		$(grep '^[A-Z]' "$root$(setting EnvironmentFile | cut -c2-)" || true) $(setting ExecStart) 2>>"$work/node.log" &
	service=$!
	eventually has READY=1 cat "$work/notified"
}

check_deb() {
	lintian --allow-root --fail-on error,warning "$packages"/gregor-*-linux-"$arch".deb
	new_root
	install_deb
	has enabled systemctl --root "$root" is-enabled gregor
	start_service
	round_trip chroot "$root" gregor
	kill $service && wait $service

	# An upgrade keeps the settings, the records, and the decision to disable the service.
	echo GREGOR_LISTEN=127.0.0.1:9192 >>"$root/etc/default/gregor"
	systemctl --quiet --root "$root" disable gregor
	install_deb
	test ! -L "$root/etc/systemd/system/multi-user.target.wants/gregor.service"
	start_service
	has hello chroot "$root" gregor consume words --from-beginning --exit-at-end -b 127.0.0.1:9192
	kill $service && wait $service

	chroot "$root" dpkg --purge gregor >>"$work/dpkg.log"
	test ! -e "$root/usr/bin/gregor" -a ! -e "$root/etc/default/gregor" -a -d "$root/var/lib/gregor/logs/words-0"
}

# system_calls NAME… prints the system calls in systemd's groups, such as @privileged.
system_calls() {
	local name
	for name; do
		case $name in
		@*) system_calls $(systemd-analyze syscall-filter "$name" | sed -n 's/^ \+\([@a-z_]\)/\1/p') ;;
		*) echo "$name" ;;
		esac
	done
}

check_unit() {
	new_root
	install_deb
	local unit=$root/lib/systemd/system/gregor.service
	chroot "$root" systemd-analyze verify --man=no gregor.service 2>&1 | tee "$work/verify.log"
	test ! -s "$work/verify.log"
	systemd-analyze security --offline=yes --threshold=15 "$unit" | tail -n 1

	# A secure node on all interfaces uses the most system calls and address families.
	printf '%s\n' GREGOR_SECURE=true GREGOR_LISTEN=0.0.0.0:9092 >>"$root/etc/default/gregor"
	start_service strace -f -qq -o "$work/trace"
	round_trip chroot --userspec=gregor "$root" env GREGOR_DATA_DIR=/var/lib/gregor gregor
	has gregor_ready curl -sk https://127.0.0.1:9464/metrics \
		-u "admin:$(sed -n 's/.*password="\(.*\)".*/\1/p' "$root/var/lib/gregor/secrets/admin.properties")"
	kill "$(sed -n '1s/ .*//p' "$work/trace")" && wait $service
	sed -i '1,/execve("\/usr\/bin\/gregor"/d' "$work/trace"
	system_calls $(sed -n 's/^SystemCallFilter=@/@/p' "$unit") >"$work/allowed"
	system_calls $(sed -n 's/^SystemCallFilter=~//p' "$unit") >"$work/denied"
	sed -n 's/^[0-9]* *\([a-z_0-9]*\)(.*/\1/p' "$work/trace" | sort -u >"$work/used"
	grep -qx fdatasync "$work/used"
	if grep -vxFf "$work/allowed" "$work/used" || grep -xFf "$work/denied" "$work/used"; then
		echo "the unit forbids these system calls" >&2
		return 1
	fi
	local family
	for family in $(grep -o 'socket(AF_[A-Z0-9]*' "$work/trace" | cut -c8- | sort -u); do
		has "$family" grep ^RestrictAddressFamilies "$unit"
	done
}

check_rpm() {
	new_root
	has /usr/share/man/man1/gregor.1.gz rpm -qlp "$packages"/gregor-*-linux-"$arch".rpm
	# $root has the programs that the package requires, but its rpm database does not list them, hence --nodeps.
	has "systemctl enable --now gregor" rpm --root "$root" --nodeps -i "$packages"/gregor-*-linux-"$arch".rpm
	test ! -L "$root/etc/systemd/system/multi-user.target.wants/gregor.service"
	rpm --root "$root" --nodeps --verify gregor
	start_service
	round_trip chroot "$root" gregor
	kill $service && wait $service
	rpm --root "$root" -e gregor 2>"$work/rpm.log"
	test ! -e "$root/usr/bin/gregor" -a -d "$root/var/lib/gregor/logs/words-0"
}

# Debian has no apk program, so this check unpacks the package with tar.
check_apk() {
	mkdir "$work/root"
	tar -C "$work/root" --warning=no-unknown-keyword -xzf "$packages"/gregor-*-linux-"$arch".apk
	grep -qE '^pkgver = [0-9.]+(_(alpha|beta|rc|git)[0-9]+)*-r0$' "$work/root/.PKGINFO"
	chroot "$work/root" /usr/bin/gregor start --data-dir /data 2>"$work/node.log" &
	round_trip chroot "$work/root" /usr/bin/gregor
}
