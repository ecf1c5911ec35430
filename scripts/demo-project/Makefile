# The project that scripts/demo builds with mpmake. Each source file computes one well-known number.
CC = gcc
CFLAGS = -O2 -Wall
OBJECTS = $(patsubst %.c,%.o,$(wildcard *.c))

numbers: $(OBJECTS)
	$(CC) -o $@ $^

%.o: %.c numbers.h
	@$(CC) $(CFLAGS) -c $< && echo "compiled $< on $$(uname -n)"

check: numbers
	./numbers >output
	diff expected output

clean:
	rm -f numbers output $(OBJECTS)

.PHONY: check clean
