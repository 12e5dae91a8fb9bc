package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

func sleep(args []string) error {
	if len(args) != 1 {
		return unsupported("sleep SECONDS")
	}
	d, err := time.ParseDuration(strings.TrimSuffix(args[0], "s") + "s")
	if err != nil {
		return unsupported("sleep SECONDS")
	}
	time.Sleep(d)
	return nil
}

// sed deletes the lines of a file that contain a word.
func sed(args []string) error {
	var word []string
	if len(args) == 3 && args[0] == "-i" {
		word = regexp.MustCompile(`^/(\w+)/d$`).FindStringSubmatch(args[1])
	}
	if word == nil {
		return unsupported("sed -i /WORD/d FILE")
	}
	text, err := os.ReadFile(args[2])
	if err != nil {
		return err
	}
	var kept []byte
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, word[1]) {
			kept = append(kept, line...)
		}
	}
	return os.WriteFile(args[2], kept, 0o644)
}

// hostname prints the container's name, or with -i its address. It prints only one, because scripts put it into a URL.
func hostname(args []string) error {
	name, err := os.Hostname()
	switch {
	case err != nil:
		return err
	case len(args) == 0:
		fmt.Println(name)
		return nil
	case !slices.Equal(args, []string{"-i"}):
		return unsupported("hostname, and hostname -i")
	}
	addresses, err := net.DefaultResolver.LookupNetIP(context.Background(), "ip4", name)
	if err != nil {
		return err
	}
	fmt.Println(addresses[0].Unmap())
	return nil
}

// cut prints the first field of each line.
func cut(args []string) error {
	if len(args) != 2 || len(args[0]) != len("-d ") || !strings.HasPrefix(args[0], "-d") || args[1] != "-f1" {
		return unsupported("cut -dCHARACTER -f1")
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		first, _, _ := strings.Cut(lines.Text(), strings.TrimPrefix(args[0], "-d"))
		fmt.Println(first)
	}
	return lines.Err()
}

// netcat succeeds if a port accepts connections. With it, Testcontainers waits for a port inside a container.
func netcat(args []string) error {
	const usage = "nc -vz -w SECONDS HOST PORT"
	if len(args) != 5 || args[0] != "-vz" || args[1] != "-w" {
		return unsupported(usage)
	}
	seconds, err := strconv.Atoi(args[2])
	if err != nil {
		return unsupported(usage)
	}
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(args[3], args[4]), time.Duration(seconds)*time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}
