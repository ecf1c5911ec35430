#ifndef KEXEC_H
#define KEXEC_H

/*
 * The system calls of a fast reboot, so that no image needs kexec-tools. All of them require CAP_SYS_BOOT.
 *
 *   mexec --kexec load     Reads the kernel from descriptor 3, the initrd from 4 and then the command line from standard input, and loads them.
 *   mexec --kexec unload   Discards the loaded kernel.
 *   mexec --kexec start    Starts the loaded kernel. BusyBox's init runs this in its own place, after it has stopped all processes.
 *
 * A failure prints the number of the error on standard output.
 */
int kexec_main(int argc, char **argv);

#endif
