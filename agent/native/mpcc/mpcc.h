#ifndef PROVISION_MPCC_H
#define PROVISION_MPCC_H

#define LAUNCHER_NAME "mpcc"

int mpcc_main(int argc, char **argv);

#endif
