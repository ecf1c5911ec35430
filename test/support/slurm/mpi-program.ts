/** The packages with which a user compiles `mpiProgram`. */
export const mpiPackages = ["gcc", "libc6-dev", "libopenmpi-dev"];

/** Each task prints its rank and the sum of all ranks, which it can know only from the other tasks. */
export const mpiProgram = String.raw`#include <mpi.h>
#include <stdio.h>
int main(void) {
  int rank, size, sum;
  MPI_Init(NULL, NULL);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  MPI_Allreduce(&rank, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
  printf("rank %d of %d, sum %d\n", rank, size, sum);
  return MPI_Finalize();
}
`;

export const twoRanks = ["rank 0 of 2, sum 1", "rank 1 of 2, sum 1"];
