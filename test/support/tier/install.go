package tier

const conda = "micromamba install -c conda-forge "

// installCommands has a row for each optional program. An architecture test checks that.
var installCommands = map[string]string{
	"age":        "apt install age",
	"bash":       "apt install bash",
	"chromium":   "apt install chromium",
	"curl":       "apt install curl",
	"gitea":      conda + "gitea=1.25",
	"gpg":        "apt install gnupg",
	"gpgconf":    "apt install gnupg",
	"helm":       conda + "kubernetes-helm",
	"kubectl":    conda + "kubernetes-client",
	"ntfy":       conda + "ntfy=2.21",
	"promtool":   "apt install prometheus",
	"python3":    "apt install python3",
	"script":     "apt install bsdutils",
	"setsid":     "apt install util-linux",
	"sops":       conda + "go-sops",
	"ssh":        "apt install openssh-client",
	"ssh-add":    "apt install openssh-client",
	"ssh-agent":  "apt install openssh-client",
	"ssh-keygen": "apt install openssh-client",
	"talosctl":   conda + "talosctl=1.12",
	"tcpdump":    "apt install tcpdump",
	"tofu":       conda + "opentofu=1.11.5",
	"tsc":        "npm install --global typescript@5.9.3",
}

// InstallCommand returns the command that installs an optional program on Debian, or "" if the
// program is unknown.
func InstallCommand(program string) string { return installCommands[program] }
