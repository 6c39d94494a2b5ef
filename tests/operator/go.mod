module onebox/operator

go 1.27

require (
	github.com/anishathalye/porcupine v1.3.1
	google.golang.org/protobuf v1.36.12
)
