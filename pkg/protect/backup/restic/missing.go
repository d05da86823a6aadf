package restic

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// IncompleteError means that a save or a restore has handled all files but some.
type IncompleteError struct{ volume.Missing }

func (e *IncompleteError) Error() string { return "restic has omitted " + e.Missing.String() }

// unfitPattern matches the errors that come from a file's path or extended attributes, so that each retry repeats them.
// restic alters a name of an attribute that is not UTF-8, which can make it too long.
var unfitPattern = regexp.MustCompile(`(?s)file name too long$|^xattr\.LSet .*: (numerical result out of range|argument list too long|invalid argument)$`)

var lostParentPattern = regexp.MustCompile(`not found in the repository index; storing the file again$|tree [0-9a-f]{64} .*the repository could be damaged`)

// fileErrors collects restic's complaints about single files.
type fileErrors struct {
	// first is the text of the first complaint. Other causes take precedence over those of unfitPattern.
	first   string
	missing volume.Missing
	// hasOtherCause is false if all complaints match unfitPattern.
	hasOtherCause bool
	// hasLostParent is true if the repository lacks data of the parent snapshot.
	hasLostParent bool
}

// addFileError takes a path and a message of restic. Both can be relative or absolute.
func (o *output) addFileError(item, message string) {
	f := &o.files
	isOther := !unfitPattern.MatchString(message)
	if f.first == "" || isOther && !f.hasOtherCause {
		if f.first = message; !strings.Contains(message, strings.TrimPrefix(item, "/")) {
			f.first = item + ": " + message
		}
	}
	f.hasOtherCause = f.hasOtherCause || isOther
	f.hasLostParent = f.hasLostParent || lostParentPattern.MatchString(message)
	if item != "" {
		parts := strings.Split(message, ": ")
		message = o.inVolume(item) + " (" + parts[len(parts)-1] + ")"
	}
	if text := o.clean(message); !slices.Contains(f.missing.Files, text) {
		f.missing.Add(text)
	}
}

// inVolume returns the path from the volume's root.
func (o *output) inVolume(item string) string {
	if o.mountPoint == "" {
		return item
	}
	for _, root := range []string{o.mountPoint, "/" + filesName, filesName} {
		if path, ok := strings.CutPrefix(item+"/", root+"/"); ok {
			return "/" + strings.TrimSuffix(path, "/")
		}
	}
	return item
}

// lacksOnlyUnfitFiles reports whether a restore has reached its end, and has failed only for the causes of unfitPattern.
func (o *output) lacksOnlyUnfitFiles() bool {
	return o != nil && o.summary.TotalFiles > 0 && o.files.first != "" && !o.files.hasOtherCause
}
