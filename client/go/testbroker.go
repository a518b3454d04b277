// Copyright (c) 2026 the logbroker authors
// SPDX-License-Identifier: MIT

//go:build go1.27

package logbroker

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// A Test is the part of testing.TB that StartTestBroker needs. So a program that imports this package does not import testing.
type Test interface {
	Helper()
	Cleanup(func())
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// A TestBroker is a temporary broker for one test.
type TestBroker struct {
	test    Test
	address string // of the gateway
	topics  []string
}

// StartTestBroker runs an empty broker on free ports, and returns when that is ready. Each topic is a name, or a name with the
// number of partitions, such as "raw=4". The default is "events". A failed start fails the test, with the broker's message.
//
//	broker := logbroker.StartTestBroker(t, []string{"raw=4", "dead"})
//	raw, err := logbroker.NewTopic(broker.URL("raw"))
//
// The broker writes to the test's log. It ends and deletes its data with the test, even if that is killed. Its program is
// logsupervisor, from PATH, /usr/local/sbin or /usr/sbin.
//
// It takes the option WithJSON.
func StartTestBroker(t Test, topics []string, opts ...Option) *TestBroker {
	t.Helper()
	if len(topics) == 0 {
		topics = []string{"events"}
	}
	b := &TestBroker{test: t}
	for _, topic := range topics {
		name, _, _ := strings.Cut(topic, "=")
		b.topics = append(b.topics, name)
	}
	if o, err := collectOptions("StartTestBroker", opts, "WithJSON"); err != nil {
		t.Fatalf("%v", err)
	} else if err := b.start(topics, o.json); err != nil {
		t.Fatalf("%v", wrap(err))
	}
	return b
}

// URL returns the argument for NewTopic. It fails the test if the broker was not given this topic.
func (b *TestBroker) URL(topic string) string {
	b.test.Helper()
	if !slices.Contains(b.topics, topic) {
		b.test.Fatalf("%v", invalid("the broker has no topic %q, only %s", topic, strings.Join(b.topics, ", ")))
	}
	return "http://" + b.address + "/topics/" + topic
}

func findSupervisor() (string, error) {
	for _, directory := range []string{"", "/usr/local/sbin/", "/usr/sbin/"} {
		if program, err := exec.LookPath(directory + "logsupervisor"); err == nil {
			return program, nil
		}
	}
	return "", errors.New("logsupervisor is not in PATH, /usr/local/sbin or /usr/sbin; " +
		"install the package logbroker, or add its directory to PATH")
}

func (b *TestBroker) start(topics []string, json bool) error {
	program, err := findSupervisor()
	if err != nil {
		return err
	}
	arguments := []string{"--dev", "--attached", "--gateway", "127.0.0.1:0"}
	if json {
		arguments = append(arguments, "--json")
	}
	broker := exec.Command(program, slices.Concat(arguments, []string{"--"}, topics)...)
	input, err := broker.StdinPipe() // The broker stops when this pipe ends.
	if err != nil {
		return err
	}
	output, err := broker.StderrPipe()
	if err != nil {
		return err
	}
	if err := broker.Start(); err != nil {
		return err
	}
	var copier sync.WaitGroup
	b.test.Cleanup(func() {
		broker.Process.Signal(syscall.SIGTERM)
		input.Close()
		copier.Wait()
		broker.Wait()
	})
	log := bufio.NewReader(output)
	if b.address, err = awaitAddress(log); err != nil {
		return err
	}
	copier.Go(func() {
		for line, err := log.ReadString('\n'); err == nil; line, err = log.ReadString('\n') {
			b.test.Logf("%s", strings.TrimSpace(line))
		}
	})
	return nil
}

func awaitAddress(log *bufio.Reader) (address string, err error) {
	var text, line string
	for err == nil {
		line, err = log.ReadString('\n')
		if n, _ := fmt.Sscanf(line, "gateway: address=%s", &address); n == 1 {
			return address, nil
		}
		text += line
	}
	return "", fmt.Errorf("the broker did not start: %s", strings.TrimSpace(text))
}
