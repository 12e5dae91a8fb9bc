package setup

const ImageSecrets, WholeBlockFile = imageSecrets, wholeBlockFile

var ImageFiles = imageFiles

func (o Options) WithRoot(root string) Options {
	o.root = root
	return o
}
