// These tests cover StartTestBroker, and what needs a real broker. logsupervisor must be in PATH; see run.sh.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"logbroker"
)

// A fakeTest keeps what a test would report.
type fakeTest struct {
	log      journal
	failure  string
	cleanups []func()
}

func (f *fakeTest) Helper()                         {}
func (f *fakeTest) Cleanup(cleanup func())          { f.cleanups = append(f.cleanups, cleanup) }
func (f *fakeTest) Logf(format string, args ...any) { f.log.warn(fmt.Sprintf(format, args...)) }

func (f *fakeTest) Fatalf(format string, args ...any) {
	f.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func runFakeTest(test func(*fakeTest)) *fakeTest {
	f := &fakeTest{}
	var running sync.WaitGroup
	running.Go(func() { test(f) })
	running.Wait()
	for _, cleanup := range slices.Backward(f.cleanups) {
		cleanup()
	}
	return f
}

// watchBrokers returns a function that counts the directories of the brokers that the test starts from now on.
func watchBrokers(t *testing.T) func() int {
	directory := must(os.MkdirTemp("", "go")) // The path of t.TempDir is too long for a socket.
	t.Cleanup(func() { os.RemoveAll(directory) })
	t.Setenv("TMPDIR", directory)
	return func() int { return len(must(os.ReadDir(directory))) }
}

func isListening(url string) bool {
	socket, err := net.Dial("tcp", strings.Split(url, "/")[2])
	if err == nil {
		socket.Close()
	}
	return err == nil
}

func TestATestBrokerHasItsTopicsAndEndsWithItsTest(t *testing.T) {
	countBrokers, url := watchBrokers(t), ""
	t.Run("inner", func(t *testing.T) {
		broker := logbroker.StartTestBroker(t, []string{"raw=4", "dead"})
		url = broker.URL("raw")
		same(t, "partitions", len(must(open(url, quiet).Offsets(patient(t)))), 4)
		same(t, "the place", must(open(broker.URL("dead"), quiet).Append(patient(t), record)), logbroker.Place{})
		same(t, "brokers", countBrokers(), 1)
	})
	same(t, "brokers", countBrokers(), 0)
	same(t, "the gateway listens", isListening(url), false)
}

func TestATestBrokerHasJSONOnlyWithItsOption(t *testing.T) {
	for wanted, opt := range map[bool]logbroker.Option{false: {}, true: logbroker.WithJSON()} {
		answer := must(http.Get(logbroker.StartTestBroker(t, nil, opt).URL("events") + "/records"))
		answer.Body.Close()
		same(t, "the status", answer.StatusCode, http.StatusOK)
		same(t, "JSON", answer.Header.Get("Content-Type") == "application/json", wanted)
	}
}

func TestATestBrokerFailsItsTestWithTheReason(t *testing.T) {
	countBrokers := watchBrokers(t)
	for wanted, test := range map[string]func(*fakeTest){
		`the broker did not start: logsupervisor: `: func(f *fakeTest) { logbroker.StartTestBroker(f, []string{"raw=x"}) },
		`invalid argument: the broker has no topic "events", only raw, dead`: func(f *fakeTest) {
			logbroker.StartTestBroker(f, []string{"raw=2", "dead"}).URL("events")
		},
		"StartTestBroker does not take WithDetached": func(f *fakeTest) {
			logbroker.StartTestBroker(f, nil, logbroker.WithDetached())
		},
	} {
		if got := runFakeTest(test).failure; !strings.Contains(got, wanted) {
			t.Errorf("the failure is %q, not %q", got, wanted)
		}
		same(t, "brokers", countBrokers(), 0)
	}
}

func TestATestBrokerLooksBeyondPathAndNamesWhatToInstall(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	wanted := "logbroker: logsupervisor is not in PATH, /usr/local/sbin or /usr/sbin; " +
		"install the package logbroker, or add its directory to PATH"
	got := runFakeTest(func(f *fakeTest) { logbroker.StartTestBroker(f, nil) }).failure
	installed := slices.Concat(must(filepath.Glob("/usr/sbin/logsupervisor")), must(filepath.Glob("/usr/*/sbin/logsupervisor")))
	same(t, "the advice in "+got, got == wanted, len(installed) == 0)
}

func TestATestBrokersLogGoesToTheTestUntilItsExit(t *testing.T) {
	directory := t.TempDir()
	program := "#!/bin/sh\ntrap '' TERM\necho 'gateway: address=127.0.0.1:1' >&2\n" +
		"printf '%0200000d\\n' 0 >&2\ncat\necho last words >&2\n"
	succeed(t, os.WriteFile(filepath.Join(directory, "logsupervisor"), []byte(program), 0o777))
	t.Setenv("PATH", directory+":"+os.Getenv("PATH"))
	f := runFakeTest(func(f *fakeTest) {
		logbroker.StartTestBroker(f, nil)
		await(t, "the long line is logged", func() bool { return f.log.count("0") == 200000 })
	})
	same(t, "the last line", f.log.count("last words"), 1)
}

func TestAKilledTestLeavesNoBroker(t *testing.T) {
	if os.Getenv("LOGBROKER_TEST_KILLED") != "" {
		fmt.Println(logbroker.StartTestBroker(t, nil).URL("events"))
		time.Sleep(patience)
		return
	}
	countBrokers := watchBrokers(t)
	child := exec.CommandContext(patient(t), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "LOGBROKER_TEST_KILLED=1")
	output := bufio.NewReader(must(child.StdoutPipe()))
	succeed(t, child.Start())
	url := must(output.ReadString('\n'))
	same(t, "the gateway listens", isListening(url), true)
	succeed(t, child.Process.Kill())
	child.Wait()
	await(t, "the broker has ended", func() bool { return countBrokers() == 0 && !isListening(url) })
}

func TestTheLibraryDoesNotImportTesting(t *testing.T) {
	imports := strings.Fields(string(must(exec.Command("go", "list", "-deps", "logbroker").Output())))
	same(t, "the import of os/exec", slices.Contains(imports, "os/exec"), true)
	same(t, "the import of testing", slices.Contains(imports, "testing"), false)
}

func TestTooManyBytesInOneCallGetTheirAdviceAndStoreNothing(t *testing.T) {
	var warnings journal
	broker := logbroker.StartTestBroker(t, []string{"t", "out"})
	in, out := open(broker.URL("t"), warnings.warn), open(broker.URL("out"), quiet)
	must(in.Append(patient(t), record))
	records := slices.Repeat([][]byte{make([]byte, 100_000)}, 400)
	_, outside := out.AppendBatch(patient(t), records)
	inside := must(in.NewConsumer(t.TempDir())).Run(patient(t), func(ctx context.Context, _ logbroker.Record) error {
		return out.AppendMany(ctx, records)
	})
	for _, err := range []error{outside, inside} {
		expect(t, err, logbroker.ErrRefused)
		mention(t, err, "; this call has 400 records with 40000000 bytes; "+
			"append them in slices, or lower the limit of the consumer")
	}
	same(t, "promises of a repeat", warnings.count(comeAgain), 1)
	same(t, "stored records", must(out.Offsets(patient(t), logbroker.WithSince("now")))[0], 0)
}
