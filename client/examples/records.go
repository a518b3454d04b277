// Append records to a logbroker topic over HTTP, and follow it. Run this file, or copy it into your program.
//
//	go run records.go produce URL                reads lines of KEY, a tab, RECORD
//	go run records.go follow URL POSITION_FILE   prints lines of PARTITION, a tab, OFFSET, a tab, RECORD
//
// URL is like http://localhost:9094/topics/events. Both wait during an outage, and deliver each record at least once.
//
// For a new program, use the library in client/go or /usr/share/logbroker/go instead; see logbroker-libraries(3).
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	silenceTime = 40 * time.Second      // longer than a long poll, and than the gateway waits for the broker
	startTime   = 10 * time.Second      // a URL that has never answered may be wrong
	stopTime    = 5 * time.Second       // the wait for the last acknowledgements after a signal
	lingerTime  = 50 * time.Millisecond // a batch waits this long for more records
	bufferBytes = 512 << 10             // the limit of a batch; one fills while another is sent
	recordBytes = 8 << 20               // the broker's limit
)

var temporary = map[int]bool{408: true, 429: true, 502: true, 503: true, 504: true}

var gateway = &http.Client{
	// An idle connection may be dead.
	Transport:     &http.Transport{DialContext: dialGateway, IdleConnTimeout: 2 * time.Second},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// A watchedConn times out after silence, however long a transfer takes.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(data []byte) (int, error) {
	c.SetDeadline(time.Now().Add(silenceTime))
	return c.Conn.Read(data)
}

func (c watchedConn) Write(data []byte) (int, error) {
	c.SetDeadline(time.Now().Add(silenceTime))
	return c.Conn.Write(data)
}

func dialGateway(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: silenceTime}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	// Closing discards unsent bytes, so that the kernel cannot deliver a request after its retry.
	conn.(*net.TCPConn).SetLinger(0)
	return watchedConn{conn}, nil
}

type topic struct {
	url, name  string // the name has no password
	answered   bool
	Partitions []struct{}
}

func openTopic(ctx context.Context, address string) (*topic, error) {
	parts, err := url.Parse(address)
	if err != nil || !regexp.MustCompile(`^https?://[^/?#\s]+(/[^?#\s]+)?/topics/[^/?#\s]+/?$`).MatchString(address) {
		return nil, errors.New("the URL must be like http://localhost:9094/topics/events; in a password, write / as %2F")
	}
	t := &topic{url: strings.TrimSuffix(address, "/"), name: parts.Host + parts.Path}
	_, body, err := t.request(ctx, "GET", "", nil)
	if err == nil && (json.Unmarshal(body, t) != nil || len(t.Partitions) == 0) {
		err = fmt.Errorf("%s is not a topic of loggateway", t.name)
	}
	return t, err
}

// request repeats a request until it succeeds or is refused permanently.
func (t *topic) request(ctx context.Context, method, suffix string, body []byte) (*http.Response, []byte, error) {
	for began, pause := time.Now(), 100*time.Millisecond; ctx.Err() == nil; {
		answer, content, err := t.attempt(ctx, method, suffix, body)
		if err == nil {
			t.answered = true
			if answer.StatusCode == 204 || answer.StatusCode == 200 && method == "GET" {
				return answer, content, nil
			}
			content, _, _ = bytes.Cut(content, []byte("; nothing was"))
			err = fmt.Errorf("%d %.500s", answer.StatusCode, bytes.Join(bytes.Fields(content), []byte(" ")))
			if !temporary[answer.StatusCode] {
				return nil, nil, fmt.Errorf("%s: %w", t.name, err)
			}
		} else if ctx.Err() != nil {
			break
		} else if !t.answered && time.Since(began) > startTime {
			return nil, nil, fmt.Errorf("%s: %w; check the URL, and that the gateway runs", t.name, err)
		}
		log.Printf("%s: %v; retrying", t.name, err)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		if pause < 3*time.Second {
			pause *= 2
		}
	}
	return nil, nil, ctx.Err()
}

func (t *topic) attempt(ctx context.Context, method, suffix string, body []byte) (*http.Response, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, t.url+suffix, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	answer, err := gateway.Do(request)
	if err != nil {
		return nil, nil, errors.Unwrap(err) // without the URL
	}
	defer answer.Body.Close()
	content, err := io.ReadAll(answer.Body)
	return answer, content, err
}

// ChoosePartition uses FNV-1a, as every logbroker client does.
func ChoosePartition(key []byte, partitions int) int {
	hash := fnv.New32a()
	hash.Write(key)
	return int(hash.Sum32() % uint32(partitions))
}

// A batch has a body for each partition. Its channels report its progress.
type batch struct {
	bodies               map[int][]byte
	size, count          int
	hurry, taken, stored chan struct{}
}

// A Producer sends batches in the background, one at a time, so each key keeps its order. Goroutines may share it.
// A retry can store a batch twice. If a proxy delays a request, that second copy can follow newer records.
// Restart it after partitions are added.
type Producer struct {
	Done       chan struct{} // closed when the producer has ended; Flush then reports a failure
	err        error         // why it has ended
	stored     int           // records
	topic      *topic
	cancel     context.CancelFunc
	queue      chan *batch
	mutex      sync.Mutex
	open, last *batch // open takes more records, or is nil
}

// NewProducer connects to a topic. When ctx ends, the producer gives up.
func NewProducer(ctx context.Context, address string) (*Producer, error) {
	t, err := openTopic(ctx, address)
	if err != nil {
		return nil, err
	}
	p := &Producer{Done: make(chan struct{}), topic: t, queue: make(chan *batch, 1)}
	ctx, p.cancel = context.WithCancel(ctx)
	go func() {
		for p.err == nil {
			select {
			case b := <-p.queue:
				p.err = p.store(ctx, b)
			case <-ctx.Done():
				p.err = ctx.Err()
			}
		}
		close(p.Done)
	}()
	return p, nil
}

// Send queues a record, and waits while the buffer is full. Only Flush and Close confirm that it is stored.
func (p *Producer) Send(key, record []byte) error {
	if len(record) == 0 || len(record) >= recordBytes {
		return errors.New("a record must have at least 1 byte and less than 8 MiB")
	}
	for {
		select {
		case <-p.Done:
			return p.err
		default:
		}
		full := p.add(ChoosePartition(key, len(p.topic.Partitions)), record)
		if full == nil {
			return nil
		}
		p.await(full, full.taken)
	}
}

// Flush returns nil when all earlier records are acknowledged.
func (p *Producer) Flush() error {
	p.mutex.Lock()
	last := p.last
	p.mutex.Unlock()
	if last != nil && !p.await(last, last.stored) {
		return p.err
	}
	return nil
}

// Close flushes, and ends the producer. Call it before the program ends, and check its result.
func (p *Producer) Close() error {
	err := p.Flush()
	p.cancel()
	<-p.Done
	return err
}

// add returns nil, or the batch that has no room for the record.
func (p *Producer) add(partition int, record []byte) *batch {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.open == nil {
		p.open = &batch{map[int][]byte{}, 0, 0, make(chan struct{}, 1), make(chan struct{}), make(chan struct{})}
		p.last = p.open
		p.queue <- p.open
	} else if p.open.size+4+len(record) > bufferBytes {
		return p.open
	}
	p.open.bodies[partition] = append(binary.BigEndian.AppendUint32(p.open.bodies[partition], uint32(len(record))), record...)
	p.open.size += 4 + len(record)
	p.open.count++
	return nil
}

// await ends the batch's linger, and reports whether the event happens before the producer ends.
func (p *Producer) await(b *batch, event chan struct{}) bool {
	select {
	case b.hurry <- struct{}{}:
	default:
	}
	select {
	case <-event:
	case <-p.Done:
	}
	select {
	case <-event:
		return true
	default:
		return false
	}
}

func (p *Producer) store(ctx context.Context, b *batch) error {
	select {
	case <-b.hurry:
	case <-time.After(lingerTime):
	}
	p.mutex.Lock()
	p.open = nil
	p.mutex.Unlock()
	close(b.taken)
	for partition, body := range b.bodies {
		if _, _, err := p.topic.request(ctx, "POST", fmt.Sprintf("/%d?framing=len32", partition), body); err != nil {
			return fmt.Errorf("%w; the first %d records are stored, and later ones may be", err, p.stored)
		}
	}
	p.stored += b.count
	close(b.stored)
	return nil
}

// A Record has the exact bytes that were stored.
type Record struct {
	Partition int
	Offset    int64
	Data      []byte `json:"payload_base64"`
}

// Follow passes batches to handle, from the saved position or else the start, and saves the position when handle returns nil.
// It returns only after a final failure, an error from handle, or the end of ctx.
func Follow(ctx context.Context, address, positionFile string, handle func([]Record) error) error {
	saved, err := os.ReadFile(positionFile)
	if errors.Is(err, os.ErrNotExist) {
		saved = []byte("-1\n")
	} else if err != nil {
		return err
	} else if !regexp.MustCompile(`^[!-~]+\n$`).Match(saved) {
		return fmt.Errorf("%s is empty or damaged; restore it, or remove it to read from the start", positionFile)
	}
	if err := os.WriteFile(positionFile+".new", nil, 0o666); err != nil { // fail before any record is handled
		return err
	}
	os.Remove(positionFile + ".new")
	t, err := openTopic(ctx, address)
	for position, live, closed := strings.TrimSpace(string(saved)), "", ""; err == nil; {
		query := "/records?framing=jsonl&on_gap=earliest&offset=" + url.QueryEscape(position) + live
		answer, body, refusal := t.request(ctx, "GET", query, nil)
		if refusal != nil {
			return fmt.Errorf("%w (position file: %s; without it, reading begins at the start)", refusal, positionFile)
		}
		live = "&live=long-poll"
		if skipped := answer.Header.Get("Logbroker-Skipped"); skipped != "" {
			log.Printf("skipped %s records that retention removed or that are lost", skipped)
		}
		if now := answer.Header.Get("Logbroker-Closed-Partitions"); now != closed {
			log.Printf("partitions that are closed or at a gap: [%s]", now)
			closed = now
		}
		err = handleBody(body, handle)
		if next := answer.Header.Get("Stream-Next-Offset"); err == nil && next != position {
			position, err = next, savePosition(positionFile, next)
		}
	}
	return err
}

func handleBody(body []byte, handle func([]Record) error) error {
	var records []Record
	for lines := json.NewDecoder(bytes.NewReader(body)); lines.More(); {
		var line struct {
			Record
			Payload string
		}
		if err := lines.Decode(&line); err != nil {
			return err
		}
		records = append(records, Record{line.Partition, line.Offset, append(line.Data, line.Payload...)})
	}
	if records == nil {
		return nil
	}
	return handle(records)
}

func savePosition(path, position string) error {
	file, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o666)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, position)
	if closeErr := file.Close(); err == nil { // Windows cannot rename an open file
		err = closeErr
	}
	if err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// The rest is the command. As in logbroker(1), a lone newline stands for an empty record.

var errSignal = errors.New("stopped by a signal")

func sendLines(signalled context.Context, p *Producer) error {
	input := bufio.NewReaderSize(os.Stdin, recordBytes-1)
	for number := 1; ; number++ {
		line, err := input.ReadSlice('\n')
		if number == 1 {
			line = bytes.TrimPrefix(line, []byte("\uFEFF"))
		}
		if err == io.EOF { // Ctrl-C ends the writer too, perhaps within a line, and its signal may come later
			time.Sleep(2 * lingerTime)
		}
		key, record, hasTab := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte("\t"))
		if signalled.Err() != nil {
			return errSignal
		} else if err == bufio.ErrBufferFull || len(line) > 0 && !hasTab {
			return fmt.Errorf(
				"line %d must be KEY, a tab and RECORD, in less than 8 MiB; the lines before it are stored", number)
		} else if err != nil && err != io.EOF {
			return err
		} else if len(line) == 0 {
			return nil
		} else if len(record) == 0 {
			record = []byte("\n")
		}
		if err := p.Send(key, record); err != nil {
			return err
		}
	}
}

func produce(signalled context.Context, address string) error {
	ctx, giveUp := context.WithCancel(context.Background())
	go func() {
		<-signalled.Done()
		time.AfterFunc(stopTime, giveUp)
	}()
	p, err := NewProducer(ctx, address)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() { result <- sendLines(signalled, p) }()
	select {
	case err = <-result:
	case <-signalled.Done():
		err = errSignal
	case <-p.Done:
	}
	if failure := p.Close(); failure != nil {
		return failure
	}
	return err
}

func printRecords(records []Record) error {
	output := bufio.NewWriter(os.Stdout)
	before, err := os.Stdout.Stat()
	for _, r := range records {
		if string(r.Data) == "\n" {
			r.Data = nil
		}
		fmt.Fprintf(output, "%d\t%d\t%s\n", r.Partition, r.Offset, r.Data)
	}
	if err != nil || !before.Mode().IsRegular() {
		return output.Flush()
	} else if err = output.Flush(); err != nil {
		os.Stdout.Truncate(before.Size()) // leave no half line
		return err
	}
	return os.Stdout.Sync() // the records must reach the disk before their position
}

// Newer versions of Go replace a closed descriptor with a readable /dev/null.
func isClosed(output *os.File) bool {
	info, err := output.Stat()
	if null, _ := os.Stat(os.DevNull); os.SameFile(info, null) {
		_, err = output.Read(make([]byte, 1))
		return err == io.EOF
	}
	return err != nil
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("records: ")
	signal.Ignore(syscall.SIGPIPE)
	signalled, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := errors.New("usage: records produce URL | follow URL POSITION_FILE")
	if len(os.Args) == 3 && os.Args[1] == "produce" {
		err = produce(signalled, os.Args[2])
	} else if len(os.Args) == 4 && os.Args[1] == "follow" {
		if isClosed(os.Stdout) {
			log.Fatal("standard output is closed")
		}
		go func() { log.Fatal(Follow(context.Background(), os.Args[2], os.Args[3], printRecords)) }()
		<-signalled.Done()
		err = errSignal
	}
	if errors.Is(err, context.Canceled) {
		log.Fatal("stopped by a signal; some records are not acknowledged")
	} else if err != nil {
		log.Fatal(err)
	}
}
