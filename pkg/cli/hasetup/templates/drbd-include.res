include "{{.SplitFile}}";
