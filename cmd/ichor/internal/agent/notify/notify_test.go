package notify

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/notice"
)

const secret = "s3cretPath"

var hello = Message{Title: "prod: failed", Lines: []string{"Cause: @all"}}

func receiverOf(t *testing.T, url string) *Receiver {
	t.Helper()
	receivers, err := Parse(url, scrub.New())
	require.NoError(t, err)
	return receivers[0]
}

func serve(t *testing.T, handler http.HandlerFunc) (host string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestRender_RemovesMarkupAndMentions(t *testing.T) {
	for input, want := range map[string]string{
		"<!channel> <@U1> @everyone":              "‹!channel› ‹＠U1› ＠everyone",
		"[click](https://x.example) <b>&#64;":     "[click] (https[:]//x.example) ‹b›& #64;",
		"**a** _b_ __c__ ~~d~~ `e` ||f||":         "∗∗a∗∗ ＿b_ ＿c__ ∼∼d∼∼ 'e' | |f| |",
		"one\n# two\r\x1b[2J\u202e":               "one # two",
		"vm.max_map_count in patches[0]; 'a --b'": "vm.max_map_count in patches[0]; 'a --b'",
	} {
		title, body := Message{Title: input, Lines: []string{input}}.Render()
		require.Equal(t, want, strings.TrimSpace(title))
		require.Equal(t, title, body)
	}
	_, body := Message{Lines: []string{strings.Repeat("@", 9000)}}.Render()
	require.Less(t, len(body), 4096)
	require.True(t, utf8.ValidString(body))
}

func TestSend_PriorityAndLink(t *testing.T) {
	var header http.Header
	var body string
	host := serve(t, func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		header, body = r.Header, string(data)
		_, _ = io.WriteString(w, "{}")
	})
	const link = "https://ichor.example.com/clusters/prod"
	m := Message{Title: "down", Lines: []string{"Cause: see https://x.example"}, Priority: notice.Urgent, Link: link}
	require.NoError(t, receiverOf(t, "ntfy://"+host+"/topic?scheme=http").Send(t.Context(), m))
	require.Equal(t, []string{"Max", link}, []string{header.Get("Priority"), header.Get("Click")})
	require.NoError(t, receiverOf(t, "ntfy://"+host+"/topic?scheme=http&priority=2").Send(t.Context(), m))
	require.Equal(t, "Low", header.Get("Priority"))
	require.NoError(t, receiverOf(t, "generic+http://"+host).Send(t.Context(), m))
	require.Equal(t, "down\nPriority: urgent\nCause: see https[:]//x.example\nDetails: "+link, body)
}

func TestParse(t *testing.T) {
	scrubber := scrub.New()
	urls := []string{
		"slack://hook:T00000000-B00000000-XXXXXXXXXXXXXXXXXXXXXXXX@webhook", "discord://token@123456789", "ntfy://:tk_password@ntfy.example.com/topic",
		"teams+https://example.webhook.office.com/webhookb2/11111111-4444-4444-8444-cccccccccccc@22222222-4444-4444-8444-cccccccccccc/IncomingWebhook/33333333012222222222333333333344/44444444-4444-4444-8444-cccccccccccc/V2extra",
		"smtp://user:password@mail.example.com:587/?from=ichor@example.com&to=ops@example.com", "generic+https://example.com/hook?template=json",
		"teams://11111111-4444-4444-8444-cccccccccccc@22222222-4444-4444-8444-cccccccccccc/33333333012222222222333333333344/44444444-4444-4444-8444-cccccccccccc/V2extra?host=example.webhook.office.com",
		"teams+https://a.b.environment.api.powerplatform.com:443/powerautomate/automations/direct/workflows/1/triggers/manual/paths/invoke?sig=a",
	}
	receivers, err := Parse("# comment\n\n"+strings.Join(urls, "\r\n"), scrubber)
	require.NoError(t, err)
	require.Len(t, receivers, len(urls))
	require.Equal(t, "slack (line 3)", receivers[0].Name)
	require.Equal(t, "(hidden) (hidden)", scrubber.Text(urls[1]+" tk_password"))

	for text, want := range map[string]string{
		"\n":                                "it has 0 URLs",
		"\nhttps://example.com/" + secret:   "line 2: for a webhook, write generic+https://",
		secret + "://x":                     "line 1: unknown service",
		"slack://" + secret:                 "line 1: not a valid slack URL",
		"teams+https://x.example/" + secret: "line 1: not a valid teams URL",
		"ntfy://x.example/%zz" + secret:     "line 1: not a URL",
		strings.Repeat(urls[1]+"\n", 17):    "it has 17 URLs",
		"smtp://x.example/?nope=" + secret:  "line 1: not a valid smtp URL",
	} {
		_, err := Parse(text, nil)
		require.ErrorContains(t, err, want)
		require.NotContains(t, strings.ToLower(err.Error()), strings.ToLower(secret))
	}
}

func FuzzParse(f *testing.F) {
	f.Add("discord://token@123\ngeneric+https://example.com/x?@a=b")
	f.Fuzz(func(t *testing.T, text string) {
		receivers, err := Parse(text, nil)
		require.Equal(t, err == nil, len(receivers) > 0)
	})
}

func TestParse_SeveralURLsOnOneLine(t *testing.T) {
	scrubber := scrub.New()
	receivers, err := Parse("discord://token@123456789 generic+https://example.com/?title=a b&see=x,https://y, ntfy://ntfy.example.com/topic", scrubber)
	require.NoError(t, err)
	require.Len(t, receivers, 3)
	require.Equal(t, "generic+https://example.com/?title=a b&see=x,https://y", receivers[1].url)
	require.Equal(t, "ntfy (line 1, URL 3)", receivers[2].Name)
	require.Equal(t, "(hidden)", scrubber.Text("discord://token@123456789"))
}

func TestSend_Webhook(t *testing.T) {
	bodies := make(chan string, 1)
	host := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	})
	require.NoError(t, receiverOf(t, "generic+http://"+host+"/hook?template=json&messagekey=text").Send(t.Context(), hello))
	require.JSONEq(t, `{"text": "prod: failed\nCause: ＠all"}`, <-bodies)
}

func TestSend_TeamsWorkflow(t *testing.T) {
	const path = "/workflows/1/invoke?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sig=" + secret
	requests := make(chan [3]string, 1)
	host := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- [3]string{r.RequestURI, r.Header.Get("Content-Type"), string(body)}
		w.WriteHeader(http.StatusAccepted)
	})
	for _, line := range []string{"teams+http://" + host + path, "teams://?host=" + url.QueryEscape("http://"+host+path)} {
		require.NoError(t, receiverOf(t, line).Send(t.Context(), hello))
		got := <-requests
		require.Equal(t, []string{path, "application/json"}, got[:2])
		require.JSONEq(t, `{"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive",
			"content": {"type": "AdaptiveCard", "version": "1.2", "body": [
				{"type": "TextBlock", "text": "prod: failed", "wrap": true, "weight": "Bolder"},
				{"type": "TextBlock", "text": "Cause: ＠all", "wrap": true, "spacing": "Small"}]}}]}`, got[2])
	}
}

func TestSend_Email(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	mail := make(chan string, 1)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		text := textproto.NewConn(conn)
		for answer := "220 ready"; text.PrintfLine("%s", answer) == nil; {
			switch line, err := text.ReadLine(); {
			case err != nil:
				return
			case line == "DATA":
				_ = text.PrintfLine("354 go on")
				data, _ := text.ReadDotBytes()
				mail <- string(data)
			case line == "QUIT":
				answer = "221 bye"
			default:
				answer = "250 ok"
			}
		}
	}()
	require.NoError(t, receiverOf(t, "smtp://"+listener.Addr().String()+"/?from=a@example.com&to=b@example.com").Send(t.Context(), hello))
	got := <-mail
	require.Contains(t, got, "Subject: prod: failed\n")
	require.Contains(t, got, "\n\nCause: ＠all")
}

func TestSend_ErrorsOmitTheURL(t *testing.T) {
	limited := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprintf(w, `{"code": 42901, "error": "limit reached for %s"}`, r.URL)
	})
	broken := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for url, want := range map[string]string{
		"generic+http://" + limited + "/" + secret:          "the receiver answered 429 Too Many Requests",
		"ntfy://" + limited + "/" + secret + "?scheme=http": "the receiver answered 429 Too Many Requests",
		"teams+http://" + limited + "/workflows/" + secret:  "the receiver answered 429 Too Many Requests",
		"teams+http://" + broken + "/workflows/" + secret:   "the receiver did not accept the message",
		"generic+https://" + limited + "/" + secret:         "the receiver does not use TLS",
		"generic+http://" + broken + "/" + secret:           "the receiver did not accept the message",
	} {
		require.EqualError(t, receiverOf(t, url).Send(t.Context(), hello), want)
	}
}

func TestSend_SlowReceiver(t *testing.T) {
	var requests atomic.Int32
	release := make(chan struct{})
	host := serve(t, func(http.ResponseWriter, *http.Request) {
		<-release
		requests.Add(1)
	})
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	r := receiverOf(t, "generic+http://"+host)
	for range 3 {
		require.ErrorContains(t, r.Send(expired, hello), "did not answer in time")
	}
	close(release)
	require.NoError(t, r.Send(t.Context(), hello))
	require.EqualValues(t, 1, requests.Load(), "a retry waits for the open call")

	r.open.Add(maxOpenCalls)
	require.ErrorContains(t, r.Send(t.Context(), hello), "has not answered earlier messages")
}
