package schema

import "fmt"

// Input limits, enforced by [Load]. They are far above what a fleet needs, and ensure that
// untrusted input causes an error instead of exhausting the agent's resources.
const (
	// MaxFileSize is the largest YAML file that is read as kinds, in bytes.
	MaxFileSize = 1 << 20
	// MaxRefSize is the largest file that a reference may point to, in bytes.
	MaxRefSize = 8 << 20
	// MaxTotalSize is how many bytes of YAML are read in all.
	MaxTotalSize = 64 << 20
	// MaxDocuments is how many documents a file may hold.
	MaxDocuments = 2000
	// MaxMarks limits the commas, colons, brackets, quotes, list items and line breaks per file,
	// and MaxTotalMarks across all files. Each can cost the YAML parser several hundred bytes
	// before any other limit can be checked.
	MaxMarks      = 150_000
	MaxTotalMarks = 6_000_000
	// MaxDepth is how deep mappings and lists may nest in a document, aliases followed.
	MaxDepth = 100
	// MaxValues is how many names and values a document may hold, aliases followed.
	MaxValues = 50_000
	// MaxFileValues limits the names and values per file, and MaxTotalValues across all files.
	MaxFileValues  = 300_000
	MaxTotalValues = 3_000_000
	// MaxExpandedSize is how many bytes of text a document may hold, aliases followed.
	MaxExpandedSize = 4 << 20

	// maxEntries is how many files and folders are looked at under the roots, and maxFolders how deep they may nest: a
	// Git tree of a few hundred bytes can name billions of them.
	maxEntries = 1_000_000
	maxFolders = 64
	// maxIgnoreSize and maxIgnoreLines bound a file of names to leave out.
	maxIgnoreSize  = 64 << 10
	maxIgnoreLines = 500
	// maxProblems is how many problems one document, and all of them, may have before the rest are counted only.
	maxProblems      = 20
	maxTotalProblems = 10_000
	// maxShown is how many characters of a value stand in a problem.
	maxShown = 64
)

// totalMessage is the problem of what passes MaxTotalValues.
func totalMessage() string {
	return fmt.Sprintf("the documents have more than %d keys and values in total; use fewer roots", MaxTotalValues)
}

// Marks counts the characters in YAML text that can introduce a value; see [MaxMarks].
func Marks(data []byte) int {
	count := 0
	for at, c := range data {
		switch c {
		case ',', ':', '[', '{', '?', '"', '\'', '\n':
			count++
		case '-': // a list in a list in a list may stand on one line
			if at+1 < len(data) && (data[at+1] == ' ' || data[at+1] == '\t') {
				count++
			}
		}
	}
	return count
}

// budget is what is left of the bounds on values, in a file and in a document of it.
type budget struct {
	file, document int
	text           int
}

func (b *budget) nextFile()     { b.file = MaxFileValues }
func (b *budget) nextDocument() { b.document, b.text = MaxValues, MaxExpandedSize }
