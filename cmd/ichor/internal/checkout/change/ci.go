package change

import (
	"encoding/json"
	"io"
	"os"
	"strings"
)

// candidate is a revision that may be the base.
type candidate struct {
	revision string
	source   string
	branch   string
	pushed   bool
}

func (c candidate) origin() string {
	if c.source == "" {
		return ""
	}
	return ", guessed from " + c.source
}

// ciVariables reads the environment of a CI system.
type ciVariables struct{ getenv func(string) string }

func (v ciVariables) branch(variable string) []candidate {
	return branchCandidates(v.getenv(variable), variable)
}

func branchCandidates(name, source string) []candidate {
	name = strings.TrimPrefix(name, "refs/heads/")
	if name == "" {
		return nil
	}
	return []candidate{
		{revision: "refs/remotes/origin/" + name, source: source, branch: name},
		{revision: "refs/heads/" + name, source: source, branch: name},
	}
}

// pushCandidates returns the tip before a push or, for a new branch, the default branch.
func pushCandidates(commit, source, branch, defaultBranch, defaultSource string) []candidate {
	switch {
	case strings.Trim(commit, "0") != "":
		return []candidate{{revision: commit, source: source, pushed: true}}
	case commit != "" && branch != defaultBranch:
		return branchCandidates(defaultBranch, defaultSource)
	}
	return nil
}

// guessBase returns candidates, best first. It uses only documented CI variables.
func guessBase(v ciVariables) []candidate {
	for _, system := range []func() []candidate{v.gitHub, v.gitLab, v.woodpecker, v.drone} {
		if candidates := system(); len(candidates) > 0 {
			return candidates
		}
	}
	if v.getenv("BUILDKITE") == "true" && v.getenv("BUILDKITE_PULL_REQUEST") != "false" {
		return v.branch("BUILDKITE_PULL_REQUEST_BASE_BRANCH")
	}
	// Azure Pipelines, Bitbucket Pipelines and Jenkins set these for pull requests only.
	for _, variable := range []string{"SYSTEM_PULLREQUEST_TARGETBRANCH", "BITBUCKET_PR_DESTINATION_BRANCH", "CHANGE_TARGET"} {
		if candidates := v.branch(variable); len(candidates) > 0 {
			return candidates
		}
	}
	return nil
}

// gitHub also covers Gitea and Forgejo. Merge queues and pushes name the base only in the event.
func (v ciVariables) gitHub() []candidate {
	if candidates := v.branch("GITHUB_BASE_REF"); len(candidates) > 0 {
		return candidates
	}
	if v.getenv("GITHUB_ACTIONS") != "true" {
		return nil
	}
	event, err := readGitHubEvent(v.getenv("GITHUB_EVENT_PATH"))
	if err != nil {
		return nil
	}
	switch v.getenv("GITHUB_EVENT_NAME") {
	case "merge_group":
		var candidates []candidate
		if event.MergeGroup.BaseSHA != "" {
			candidates = []candidate{{revision: event.MergeGroup.BaseSHA, source: "merge_group.base_sha of the event"}}
		}
		return append(candidates, branchCandidates(event.MergeGroup.BaseRef, "merge_group.base_ref of the event")...)
	case "push":
		branch, isBranch := strings.CutPrefix(event.Ref, "refs/heads/")
		if !isBranch {
			return nil
		}
		return pushCandidates(event.Before, "before of the push event", branch, event.Repository.DefaultBranch,
			"repository.default_branch of the push event, since the branch is new")
	}
	return nil
}

type gitHubEvent struct {
	Ref        string `json:"ref"`
	Before     string `json:"before"`
	Repository struct {
		DefaultBranch string `json:"default_branch"`
	} `json:"repository"`
	MergeGroup struct {
		BaseSHA string `json:"base_sha"`
		BaseRef string `json:"base_ref"`
	} `json:"merge_group"`
}

func readGitHubEvent(name string) (event gitHubEvent, err error) {
	const limit = 16 << 20
	file, err := os.Open(name)
	if err != nil {
		return event, err
	}
	defer file.Close()
	return event, json.NewDecoder(io.LimitReader(file, limit)).Decode(&event)
}

// gitLab prefers the target commit, which is set only in merged results pipelines.
func (v ciVariables) gitLab() []candidate {
	const commit = "CI_MERGE_REQUEST_TARGET_BRANCH_SHA"
	var candidates []candidate
	if revision := v.getenv(commit); revision != "" {
		candidates = append(candidates, candidate{revision: revision, source: commit})
	}
	candidates = append(candidates, v.branch("CI_MERGE_REQUEST_TARGET_BRANCH_NAME")...)
	if len(candidates) > 0 || v.getenv("GITLAB_CI") != "true" || v.getenv("CI_COMMIT_BRANCH") == "" {
		return candidates
	}
	return pushCandidates(v.getenv("CI_COMMIT_BEFORE_SHA"), "CI_COMMIT_BEFORE_SHA", v.getenv("CI_COMMIT_BRANCH"),
		v.getenv("CI_DEFAULT_BRANCH"), "CI_DEFAULT_BRANCH, since CI_COMMIT_BEFORE_SHA is of a new branch")
}

func (v ciVariables) woodpecker() []candidate {
	if v.getenv("CI") != "woodpecker" || !strings.HasPrefix(v.getenv("CI_PIPELINE_EVENT"), "pull_request") {
		return nil
	}
	return v.branch("CI_COMMIT_TARGET_BRANCH")
}

func (v ciVariables) drone() []candidate {
	if v.getenv("DRONE") != "true" {
		return nil
	}
	switch v.getenv("DRONE_BUILD_EVENT") {
	case "pull_request":
		return v.branch("DRONE_TARGET_BRANCH")
	case "push":
		return pushCandidates(v.getenv("DRONE_COMMIT_BEFORE"), "DRONE_COMMIT_BEFORE", v.getenv("DRONE_BRANCH"), v.getenv("DRONE_REPO_BRANCH"),
			"DRONE_REPO_BRANCH, since the branch is new")
	}
	return nil
}
