package forge

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
)

const (
	token  = "forge-secret-token"
	selfID = 7
	sha    = "0123456789abcdef0123456789abcdef01234567"
)

type object = map[string]any

// mock is the part of GitHub's or GitLab's REST API that the client uses, as their references describe it.
type mock struct {
	*Client
	url string

	mu                 sync.Mutex
	statuses, comments []object
	writes             int
	// pipelines are the refs of the commit's pipelines on GitLab. The first has the ID 1.
	pipelines []string
	// jobToken makes the token that of a GitHub Actions job.
	jobToken bool
	// fault, if set, answers every request.
	fault http.HandlerFunc
}

func newMock(t *testing.T, kind Kind) *mock {
	t.Helper()
	m, mux := &mock{}, http.NewServeMux()
	repo := m.routeGitHub
	if kind == GitLab {
		repo = m.routeGitLab
	}
	name := repo(mux)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		switch {
		case m.fault != nil:
			m.fault(w, r)
		case r.Header.Get("Authorization") != "Bearer "+token:
			reply(w, http.StatusUnauthorized, object{"message": "Bad credentials"})
		default:
			mux.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	var err error
	m.url = server.URL
	m.Client, err = New(Config{Kind: string(kind), Remote: server.URL + "/" + name + ".git"}, func() (string, error) { return token, nil }, scrub.New())
	require.NoError(t, err)
	return m
}

// with runs f while no request is served.
func (m *mock) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *mock) routeGitHub(mux *http.ServeMux) string {
	const repo = "/api/v3/repos/infra/fleet"
	mux.HandleFunc("GET /api/v3/user", func(w http.ResponseWriter, _ *http.Request) {
		if m.jobToken {
			reply(w, http.StatusForbidden, object{"message": "Resource not accessible by integration"})
			return
		}
		reply(w, http.StatusOK, object{"id": selfID, "type": "User"})
	})
	mux.HandleFunc("POST "+repo+"/statuses/"+sha, func(w http.ResponseWriter, r *http.Request) {
		in := decode(r)
		if !slices.Contains([]string{"error", "failure", "pending", "success"}, in["state"]) || len(in["description"]) > 140 {
			reply(w, http.StatusUnprocessableEntity, object{"message": "Validation Failed"})
			return
		}
		status := object{"id": len(m.statuses) + 1, "state": in["state"], "context": in["context"], "description": in["description"]}
		m.statuses = slices.Insert(m.statuses, 0, status) // Newest first.
		reply(w, http.StatusCreated, status)
	})
	mux.HandleFunc("GET "+repo+"/commits/"+sha+"/statuses", page(&m.statuses, 30))
	mux.HandleFunc("GET "+repo+"/issues/5/comments", page(&m.comments, 30))
	mux.HandleFunc("POST "+repo+"/issues/5/comments", m.create("user"))
	mux.HandleFunc("PATCH "+repo+"/issues/comments/{id}", m.update)
	return "infra/fleet"
}

func (m *mock) routeGitLab(mux *http.ServeMux) string {
	const project = "/api/v4/projects/org%2Finfra%2Ffleet"
	mux.HandleFunc("GET /api/v4/user", func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, object{"id": selfID}) })
	mux.HandleFunc("GET "+project, func(w http.ResponseWriter, _ *http.Request) {
		reply(w, http.StatusOK, object{"default_branch": "main"})
	})
	mux.HandleFunc("POST "+project+"/statuses/"+sha, func(w http.ResponseWriter, r *http.Request) {
		in := decode(r)
		pipeline := m.pipelineFor(in["ref"], in["pipeline_id"])
		open := slices.IndexFunc(m.statuses, func(s object) bool {
			return s["name"] == in["name"] && s["status"] == "pending" && s["pipeline_id"] == pipeline
		})
		status := object{"id": len(m.statuses) + 1, "status": in["state"], "name": in["name"], "description": in["description"],
			"pipeline_id": pipeline, "ref": m.pipelines[pipeline-1]}
		switch {
		case !slices.Contains([]string{"pending", "running", "success", "failed", "canceled", "skipped"}, in["state"]):
			reply(w, http.StatusBadRequest, object{"error": "state does not have a valid value"})
			return
		case open >= 0 && in["state"] == "pending":
			reply(w, http.StatusBadRequest, object{"message": "Cannot transition status via :enqueue from :pending"})
			return
		case open >= 0:
			status["id"] = open + 1
			m.statuses[open] = status
		default:
			m.statuses = append(m.statuses, status)
		}
		reply(w, http.StatusCreated, status)
	})
	mux.HandleFunc("GET "+project+"/repository/commits/"+sha+"/statuses", page(&m.statuses, 20))
	mux.HandleFunc("GET "+project+"/merge_requests/5/notes", page(&m.comments, 20))
	mux.HandleFunc("POST "+project+"/merge_requests/5/notes", m.create("author"))
	mux.HandleFunc("PUT "+project+"/merge_requests/5/notes/{id}", m.update)
	return "org/infra/fleet"
}

// pipelineFor returns the newest pipeline that matches, and creates one if there is none.
func (m *mock) pipelineFor(ref, id string) int {
	for n, its := range slices.Backward(m.pipelines) {
		if (ref == "" || ref == its) && (id == "" || id == strconv.Itoa(n+1)) {
			return n + 1
		}
	}
	m.pipelines = append(m.pipelines, ref)
	return len(m.pipelines)
}

func (m *mock) create(authorField string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		author := object{"id": selfID, "type": "User"}
		if m.jobToken {
			author = object{"id": 41898282, "type": "Bot"}
		}
		m.writes++
		m.comments = append(m.comments, object{"id": len(m.comments) + 1, "body": decode(r)["body"], authorField: author})
		reply(w, http.StatusCreated, m.comments[len(m.comments)-1])
	}
}

// update edits anyone's comment, as a token with write access can.
func (m *mock) update(w http.ResponseWriter, r *http.Request) {
	id, _ := strconv.Atoi(r.PathValue("id"))
	m.writes++
	m.comments[id-1]["body"] = decode(r)["body"]
	reply(w, http.StatusOK, m.comments[id-1])
}

func page(items *[]object, size int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		size, number := size, 1
		if n, err := strconv.Atoi(r.FormValue("per_page")); err == nil {
			size = min(n, 100)
		}
		if n, err := strconv.Atoi(r.FormValue("page")); err == nil {
			number = n
		}
		if number*size < len(*items) {
			w.Header().Set("Link", fmt.Sprintf(`<http://%s%s?page=%d>; rel="next"`, r.Host, r.URL.Path, number+1))
		}
		reply(w, http.StatusOK, append([]object{}, (*items)[min((number-1)*size, len(*items)):min(number*size, len(*items))]...))
	}
}

func decode(r *http.Request) (in map[string]string) {
	_ = json.NewDecoder(r.Body).Decode(&in)
	return in
}

func reply(w http.ResponseWriter, code int, body any) {
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body)
}
